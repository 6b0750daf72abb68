"""Stand-ins for the services that people are told through.

Each reads the body of a request as its service does, and raises AssertionError on what that would
refuse or cut, and on what it would turn into a mention or a link that the sender did not mean.
"""

import email
import email.policy
import json
import re
import select
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any
from urllib.parse import urlsplit

from .client import Response
from .stand_in import Request, StandIn

ROUTING_KEY = "0123456789abcdef" * 2

Json = dict[str, Any]


@dataclass
class Message:
    """What a person sees."""

    service: str
    title: str
    text: str
    links: list[str]
    level: str = ""
    # What ties an end to its beginning, where the service has that.
    key: str = ""
    # Who is notified, as the service writes them.
    mentions: list[str] = field(default_factory=list)


def require(condition: object, complaint: str) -> None:
    if not condition:
        raise AssertionError(complaint)


def fields(value: Json, required: str, optional: str = "") -> Json:
    """An object with all of the first keys, none but these and the second, and no null."""
    require(isinstance(value, dict), f"{value!r} is no object")
    keys, needed = set(value), set(required.split())
    require(needed <= keys <= needed | set(optional.split()), f"the keys {keys}, not {required}")
    require(None not in value.values(), f"a null in {value}")
    return value


def bounded(value: Any, most: int, kind: type = str) -> Any:
    require(isinstance(value, kind), f"{value!r} is no {kind.__name__}")
    require(0 < len(value) <= most, f"a length of {len(value)}, not 1 to {most}: {value!r:.200}")
    return value


def url(value: str, most: int = 2000) -> str:
    require(re.fullmatch(r"https?://[!-~]+", bounded(value, most)), f"{value!r} is no URL")
    return value


def timestamp(value: str) -> datetime:
    form = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[-+]\d\d:\d\d)"
    require(re.fullmatch(form, value), f"{value!r} is no time of RFC 3339")
    return datetime.fromisoformat(value)


# --- Slack ------------------------------------------------------------------------------------


def unescaped(text: str) -> str:
    return text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")


def mrkdwn(text: str, is_verbatim: bool = False) -> tuple[str, list[str]]:
    """What is shown, and the links. Unless it is verbatim, Slack also finds some in bare text."""
    link = r"<(https?://[^\s<>|]+)\|(?:Runbook|Details)>"
    rest = re.sub(link, "", text)
    bare = "" if is_verbatim else r"|@\w|://|\w\.[a-z]{2}"
    markup = re.search(rf"[<>]|&(?!amp;|lt;|gt;){bare}", rest)
    require(not markup, f"markup {markup} in {text!r}")
    require(all(line.count("`") % 2 == 0 for line in rest.split("\n")), "open code span")
    return unescaped(re.sub("[`*]", "", text)), re.findall(link, text)


def slack_attachment(body: bytes) -> Message:
    """An incoming webhook, as Alertmanager uses it."""
    post = json.loads(body)
    (part,) = post["attachments"]
    title = bounded(part["title"], 1024)
    require(not post.get("link_names"), "link_names is set")
    require(part["fallback"] == title, "fallback")
    require(part["color"] in ("good", "warning", "danger"), "color")
    require(part["title_link"], "a host name in a title without a link would become one")
    require(not re.search(r"[<>&@]|://", title), f"markup in {title!r}")
    return Message("slack", title, *mrkdwn(bounded(part["text"], 4000)), part["color"])


def slack_text(text: Json, most: int, kinds: str = "plain_text mrkdwn") -> tuple[str, list[str]]:
    require(text["type"] in kinds.split(), f"a text of the type {text['type']}")
    if text["type"] == "plain_text":
        return unescaped(bounded(fields(text, "type text", "emoji")["text"], most)), []
    fields(text, "type text", "verbatim")
    return mrkdwn(bounded(text["text"], most), text.get("verbatim", False))


def slack_button(button: Json) -> tuple[str, list[str]]:
    require(fields(button, "type text url", "action_id style")["type"] == "button", "no button")
    return slack_text(button["text"], 75, "plain_text")[0], [url(button["url"], 3000)]


def slack_block(block: Json) -> list[tuple[str, list[str]]]:
    match block["type"]:
        case "header":
            return [slack_text(fields(block, "type text")["text"], 150, "plain_text")]
        case "section":
            return [slack_text(fields(block, "type text")["text"], 3000)]
        case "context":
            elements = bounded(fields(block, "type elements")["elements"], 10, list)
            return [slack_text(it, 3000) for it in elements]
        case "actions":
            elements = bounded(fields(block, "type elements")["elements"], 25, list)
            return [slack_button(it) for it in elements]
    raise AssertionError(f"a block of the type {block['type']}")


def slack_mentions(block: Json) -> list[str]:
    """Those of a section that has nothing else. Anywhere else, a mention is refused as markup."""
    if block["type"] != "section" or block["text"]["type"] != "mrkdwn":
        return []
    text = fields(fields(block, "type text")["text"], "type text", "verbatim")["text"]
    words = bounded(text, 3000).split()
    mention = r"<(!here|!channel|!everyone|@[UW][A-Z0-9]+|!subteam\^[A-Z0-9]+)>"
    return words if all(re.fullmatch(mention, it) for it in words) else []


def slack(body: bytes) -> Message:
    """An incoming webhook with Block Kit. The first block is a sign and the title."""
    post = fields(json.loads(body), "text blocks", "unfurl_links unfurl_media mrkdwn parse")
    # Notifications show this. It is only searched for bare mentions with `link_names`.
    require(post.get("parse", "none") == "none", "parse")
    markup = re.search(r"[<>]|&(?!amp;|lt;|gt;)", bounded(post["text"], 4000))
    require(not markup, f"markup {markup} in {post['text']!r}")
    blocks = bounded(post["blocks"], 50, list)
    mentions = [it for block in blocks for it in slack_mentions(block)]
    parts = [part for block in blocks if not slack_mentions(block) for part in slack_block(block)]
    header, *lines = (text for text, _ in parts)
    sign, title = header.split(" ", 1)
    links = [link for _, links in parts for link in links]
    return Message("slack", title, "\n".join(lines), links, sign, mentions=mentions)


# --- Teams and Discord ------------------------------------------------------------------------


def markdown(text: str) -> str:
    """What is shown. Outside code, nothing but emphasis may be markup."""
    token = r"(?s)\\([!-/:-@\[-`{-~])|(?<!`)(`+)(?!`)(.+?)(?<!`)\2(?!`)"
    rest = re.sub(token, " ", text)
    markup = re.search(r"`|\]\(|<[@#:/!a-z]|(?m:^\s*(#|>))", rest)
    require(not markup, f"markup {markup} in {text!r}")
    return re.sub(token, lambda found: found[1] or found[3], text)


def card_element(element: Json, people: dict[str, str]) -> str:
    """`people` has the id of whom each tag mentions."""
    style = "size weight color isSubtle fontType"
    if element["type"] == "TextBlock":
        fields(element, "type text", f"{style} wrap spacing separator style")
        require(element.get("wrap"), "a text that does not wrap is cut")
        text = bounded(element["text"], 28_000)
        return markdown(re.sub("<at>.*?</at>", lambda tag: people.get(tag[0], tag[0]), text))
    require(element["type"] == "RichTextBlock", f"an element of the type {element['type']}")
    runs = fields(element, "type inlines", "spacing separator")["inlines"]
    require(all(fields(it, "type text", style)["type"] == "TextRun" for it in runs), "inlines")
    return "".join(it["text"] for it in runs)


def card_mentions(card: Json) -> dict[str, str]:
    """The id for each tag. A mention needs both an entity and its tag in a `TextBlock`."""
    texts = [it["text"] for it in card["body"] if it["type"] == "TextBlock"]
    people = {}
    for entity in fields(card.get("msteams", {}), "", "width entities").get("entities", []):
        require(fields(entity, "type text mentioned")["type"] == "mention", "an entity's type")
        tag = entity["text"]
        require(re.fullmatch("<at>[^<>]+</at>", tag), f"{tag!r} is no tag")
        require(any(tag in it for it in texts), f"no text has {tag}")
        people[tag] = fields(entity["mentioned"], "id name")["id"]
    return people


def teams(body: bytes) -> Message:
    """A webhook of Workflows, with an Adaptive Card."""
    require(len(body) <= 28_000, f"a message of {len(body)} bytes")
    post = fields(json.loads(body), "type attachments", "summary")
    (attachment,) = post["attachments"]
    require(post["type"] == "message", "type")
    require(attachment["contentType"] == "application/vnd.microsoft.card.adaptive", "contentType")
    card = fields(attachment["content"], "type version body", "$schema actions msteams fallbackText")
    require(card["type"] == "AdaptiveCard", "the card's type")
    require(card["version"] in ("1.2", "1.3", "1.4", "1.5"), "a version that Teams does not show")
    people = card_mentions(card)
    actions = [fields(it, "type title url") for it in card.get("actions", [])]
    require(len(actions) <= 6 and all(it["type"] == "Action.OpenUrl" for it in actions), "actions")
    title, *lines = (card_element(it, people) for it in card["body"])
    links = [url(it["url"], 28_000) for it in actions]
    return Message("teams", title, "\n".join(lines), links, mentions=list(people.values()))


def discord_mentions(post: Json) -> list[str]:
    """Only `content` mentions anybody, and only of the kinds that are allowed."""
    kinds = {"users": r"<@!?\d+>", "roles": r"<@&\d+>", "everyone": "@everyone|@here"}
    allowed = fields(post["allowed_mentions"], "parse")["parse"]
    if "content" not in post:
        require(allowed == [], "mentions are allowed")
        return []
    pattern = "|".join(kinds[it] for it in allowed)
    content = bounded(post["content"], 2000)
    return re.findall(pattern, content) if pattern else []


def discord(body: bytes) -> Message:
    """A webhook with one embed."""
    post = fields(json.loads(body), "embeds allowed_mentions", "username content")
    mentions = discord_mentions(post)
    bounded(post.get("username", "-"), 80)
    (embed,) = post["embeds"]
    fields(embed, "title", "description url color timestamp footer fields")
    title = bounded(embed["title"], 256)
    text = bounded(embed["description"], 4096) if "description" in embed else ""
    footer = bounded(fields(embed["footer"], "text")["text"], 2048) if "footer" in embed else ""
    listed = bounded(embed["fields"], 25, list) if "fields" in embed else []
    names = [bounded(fields(it, "name value", "inline")["name"], 256) for it in listed]
    values = [bounded(it["value"], 1024) for it in listed]
    size = len("".join([title, text, footer, *names, *values]))
    require(size <= 6000, "an embed of over 6,000 characters")
    require(embed.get("color", 0) in range(1 << 24), "color")
    if "timestamp" in embed:
        timestamp(embed["timestamp"])
    links = [url(embed["url"], 2048)] if "url" in embed else []
    require(all("." in (urlsplit(it).hostname or "") for it in links), f"a host without a dot in {links}")
    links += [url(it) for it in values if re.match("https?://", it)]
    shown = "\n".join(map(markdown, [text, *map("{}: {}".format, names, values)]))
    # A title has Markdown, but neither links nor mentions.
    require(not re.search(r"[*_~|`]", re.sub(r"\\.", "", title)), f"Markdown in the title {title}")
    title = re.sub(r"\\(.)", r"\1", title)
    return Message("discord", title, shown, links, str(embed.get("color", "")), mentions=mentions)


# --- PagerDuty and mail -----------------------------------------------------------------------


def pagerduty(body: bytes) -> Message:
    """The Events API v2. The level of an end is `resolve`, and it needs no payload."""
    require(len(body) <= 512_000, f"an event of {len(body)} bytes")
    event = json.loads(body)
    fields(event, "routing_key event_action dedup_key", "payload client client_url links images")
    require(event["routing_key"] == ROUTING_KEY, "routing_key")
    require(event["event_action"] in ("trigger", "resolve"), "event_action")
    key, is_end = bounded(event["dedup_key"], 255), event["event_action"] == "resolve"
    links = [url(fields(it, "href", "text")["href"], 512_000) for it in event.get("links", [])]
    if is_end and "payload" not in event:
        return Message("pagerduty", "", "", links, "resolve", key)
    more = "timestamp component group class custom_details"
    payload = fields(event["payload"], "summary source severity", more)
    bounded(payload["source"], 255)
    require(payload["severity"] in ("critical", "error", "warning", "info"), "severity")
    if "timestamp" in payload:
        timestamp(payload["timestamp"])
    details = payload.get("custom_details", {}).values()
    lines = [str(line) for it in details for line in (it if isinstance(it, list) else [it])]
    level = "resolve" if is_end else payload["severity"]
    title = bounded(payload["summary"], 1024)
    return Message("pagerduty", title, "\n".join(lines), links, level, key)


def mail(data: bytes) -> Message:
    """RFC 5322, with plain text only."""
    require(all(len(line) <= 998 for line in data.split(b"\r\n")), "a line of over 998 bytes")
    letter = email.message_from_bytes(data, policy=email.policy.default)
    require(all(letter[name] for name in ("From", "To", "Date", "Subject")), "a header is missing")
    require("Bcc" not in letter, "a target has added a header")
    parts = [part for part in letter.walk() if not part.is_multipart()]
    require([part.get_content_type() for part in parts] == ["text/plain"], "not only plain text")
    text = parts[0].get_content().replace("\r\n", "\n")
    require(text.startswith(f"{letter['Subject']}\n"), "the subject is not the first line")
    links = re.findall(r"(?m)^(?:Runbook|Details): (https?://\S+)$", text)
    return Message("mail", str(letter["Subject"]), text, links)


# --- Serving ----------------------------------------------------------------------------------

Receiver = Callable[[bytes], Message]

# A status with its headers.
Answer = tuple[int, dict[str, str]]


class Inbox:
    """What some receivers have accepted and refused."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        self.refusals: list[str] = []
        # The mentions that the sender means. Any other is refused.
        self.meant: set[str] = set()
        # Gets the path and the body of each request, and may answer in place of the receiver.
        self.intercept: Callable[[str, bytes], Answer | None] = lambda *_: None

    def accept(self, receiver: Receiver, body: bytes) -> bool:
        try:
            message = receiver(body)
            stray = re.search("<no value>|%!|[\r\u202e]", message.title + message.text)
            require(not stray and "\n" not in message.title, f"stray characters in {message}")
            require(set(message.mentions) <= self.meant, f"mentions in {message}")
        except (AssertionError, AttributeError, LookupError, TypeError, ValueError) as error:
            self.refusals.append(f"{receiver.__name__} refuses: {error!r}")
            return False
        message.title = message.title.replace("\u200b", "")
        message.text = message.text.replace("\u200b", "")
        self.messages.append(message)
        return True

    def serve(self, port: int, routes: dict[str, tuple[Receiver, int, Json]]) -> None:
        """A path has its receiver, its status of success, and the headers that it needs."""
        # On a busy machine the sender may give a request up, and rightly repeat it. That is one
        # message. The repetition of a request that was answered counts as a second.
        turns = {path: threading.Lock() for path in routes}
        unanswered: set[tuple[str, bytes]] = set()

        def take(request: Request) -> None:
            path, body = request.path, request.body
            receiver, status, headers = routes[path]
            needed = {"Content-Type": "application/json"} | headers
            more: dict[str, str] = {}
            if any(request.headers.get(name, "").split(";")[0] != it for name, it in needed.items()):
                self.refusals.append(f"{path} needs {needed}, not {dict(request.headers)}")
                status = 403
            elif answer := self.intercept(path, body):
                status, more = answer
            elif (path, body) in unanswered or self.accept(receiver, body):
                unanswered.add((path, body))
            else:
                status = 400
            request.reply(Response(status, {204: b"", 400: b"invalid_payload"}.get(status, b"ok"), more))
            unanswered.discard((path, body))

        def take_in_turn(request: Request) -> None:
            with turns[request.path]:
                hang_up = select.poll()
                hang_up.register(request.connection, select.POLLIN)
                if hang_up.poll(0):
                    raise ConnectionAbortedError
                take(request)

        StandIn(port, post=take_in_turn)
