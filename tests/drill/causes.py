"""The scenes of cause: an outage of the shop, and what the first message must and must not say.

A message to the chat reads `chat: TITLE`. As in scenes.py, any that is not listed fails the scene.
The steps are methods of Shop.
"""

import re
from dataclasses import replace
from signal import SIGCONT, SIGSTOP

from lab import CHAT, DIRECT, PATIENCE, RULES, step
from scenes import (
    LONG_ENOUGH,
    PAGE_ENDS,
    Scene,
    calm,
    sees,
    silence_for,
    silence_until,
    told,
)
from shop import NGINX, REDIS, SPRING, Opening, Service, Shop, ShopSetup

opens, page_names, shows_down = step(Shop.opens), step(Shop.page_names), step(Shop.shows_down)
start, kill, send, fault = step(Shop.start), step(Shop.kill), step(Shop.send), step(Shop.fault)
lose_hosts, has_just_probed = step(Shop.lose_hosts), step(Shop.has_just_probed)
mute, silence_in_the_window = step(Shop.mute), step(Shop.silence_in_the_window)
restart_in_turn, crash_every = step(Shop.restart_in_turn), step(Shop.crash_every)
errors, scale, has_named = step(Shop.errors), step(Shop.scale), step(Shop.has_named)
has_said = step(Shop.has_said)

redis = Service("redis", REDIS, 6379, hosts=(9,))
api = Service("api", SPRING, 8081, uses=redis, depends_on=("redis",))
web = Service("web", SPRING, 8082, uses=redis, depends_on=("redis",))
front = Service("front", NGINX, 8083, uses=api, depends_on=("api",))
assets = Service("assets", NGINX, 8084)
images = Service("images", NGINX, 8085)
sessions = Service("sessions", REDIS, 6380)

SHOP = (redis, api, web, assets)
# Hosts 1 to 3 are in zone a, and the others in zone b.
SIX = (1, 2, 3, 4, 5, 6)

# An update could follow a minute after the first message.
NO_UPDATE = silence_for(70)


def scene(name, services, steps, modes=(CHAT,), **setup):
    return Scene(name, steps, ShopSetup(services=services, **setup), modes, Shop)


def resolved(*titles):
    """The ends, and nothing more."""
    return [told(*(f"chat: Resolved after *: {it}" for it in titles)), silence_for(25)]


PLACES = ("host", "zone")
NO_PATTERN = (*PLACES, "version", "common cause")
COMPONENTS = ("db", "diskSpace", "ping")

REFUSED = "Connection refused (os error 111)"
REDIS_REFUSES = f"redis (redis-9): TCP 10.0.1.9:6379: {REFUSED}"
REPORTS = "503 Service Unavailable; expected 200-299; reports:"
NO_REDIS = f"{REPORTS} redis: DOWN (Unable to connect to Redis)"


def all_three(service, finding, needs=None):
    """The line about a service whose three instances fail."""
    who = f"{service} ({service}-1, {service}-2 and {service}-3)"
    return f"{who}{f', which needs {needs}' if needs else ''}: GET http://*/actuator/health: {finding}"


def in_a_cluster(line):
    """The same line about shared instances, which may end in the votes of the daemons."""
    return re.sub(r"\b[a-z]+-\d", r"rollcall-shared/\g<0>", line) + "*"


REDIS_AND_DEPENDENTS = Opening(
    "redis is down: connection refused (affects api and web)",
    true=(REDIS_REFUSES, all_three("api", NO_REDIS, "redis"), all_three("web", NO_REDIS, "redis")),
    wrong=("assets", *COMPONENTS, *NO_PATTERN),
)
REDIS_WAS_DOWN = "redis was down, and with it api and web"
REDIS_OUTAGE = [has_just_probed("redis"), kill("redis")]

CAUSES = [
    scene(
        "cause-redis-dies",
        SHOP,
        [*REDIS_OUTAGE, opens(REDIS_AND_DEPENDENTS), NO_UPDATE, start("redis"), *resolved(REDIS_WAS_DOWN)],
    ),
    scene(
        "cause-redis-dies-undeclared",
        tuple(replace(service, depends_on=()) for service in SHOP),
        [
            *REDIS_OUTAGE,
            # Whichever is found first rings, and the answers of the applications tie the others to it.
            opens(Opening("*redis*", true=(), wrong=("assets", "depends", "needs", *NO_PATTERN))),
            has_named("api and web"),
            has_said(
                Opening(
                    REDIS_AND_DEPENDENTS.title,
                    true=(REDIS_REFUSES, all_three("api", NO_REDIS), all_three("web", NO_REDIS)),
                    wrong=("assets", "depends", "needs", *COMPONENTS, *NO_PATTERN),
                )
            ),
            NO_UPDATE,
            start("redis"),
            *resolved(REDIS_WAS_DOWN),
        ],
    ),
    scene(
        "cause-redis-hangs",
        SHOP,
        [
            send("redis", SIGSTOP),
            opens(
                Opening(
                    # The applications take three times their own timeout to be found down.
                    "redis is down: no answer in time*",
                    true=("redis (redis-9): TCP 10.0.1.9:6379: no response within 2s",),
                    wrong=("connection_refused", "refused", "assets", *COMPONENTS, *NO_PATTERN),
                )
            ),
            has_named("api and web"),
            NO_UPDATE,
            send("redis", SIGCONT),
            *resolved(REDIS_WAS_DOWN),
        ],
    ),
    scene(
        "cause-two-outages",
        SHOP,
        [
            kill("redis", "assets"),
            opens(
                REDIS_AND_DEPENDENTS,
                Opening(
                    "assets is down: connection refused",
                    true=(all_three("assets", REFUSED),),
                    wrong=("redis", "api", "web", *NO_PATTERN),
                ),
            ),
            start("assets"),
            *resolved("assets was down"),
            silence_for(25),
            start("redis"),
            *resolved(REDIS_WAS_DOWN),
        ],
    ),
    scene(
        "cause-dependent-stays-down",
        SHOP,
        [
            kill("redis"),
            opens(REDIS_AND_DEPENDENTS),
            sees("critical", 7),
            fault("web", "disk-full"),
            start("redis"),
            opens(
                Opening(
                    "web is down: diskSpace: DOWN",
                    true=(
                        "web still fails although redis has recovered",
                        all_three("web", f"{REPORTS} diskSpace: DOWN"),
                    ),
                    wrong=("redis: DOWN", "went down", "needs", "api", "db", *NO_PATTERN),
                ),
                f"Closed after * without full recovery: {REDIS_WAS_DOWN}",
            ),
            fault("web", None),
            *resolved("web was down"),
        ],
    ),
    scene(
        "cause-chain",
        (redis, api, front, assets),
        [
            *REDIS_OUTAGE,
            opens(
                Opening(
                    "redis is down: connection refused (affects api and front)",
                    true=(
                        all_three("api", NO_REDIS, "redis"),
                        all_three("front", NO_REDIS, "api"),
                        REDIS_REFUSES,
                    ),
                    wrong=("assets", *COMPONENTS, *NO_PATTERN),
                )
            ),
            NO_UPDATE,
            start("redis"),
            *resolved("redis was down, and with it api and front"),
        ],
    ),
    scene(
        "cause-database-of-a-dependent",
        SHOP,
        [
            fault("web", "db-down"),
            opens(
                Opening(
                    "web is down: db: Failed to obtain JDBC Connection",
                    true=(all_three("web", f"{REPORTS} db: DOWN (Failed to obtain JDBC Connection)"),),
                    wrong=("redis", "api", "assets", "diskSpace", *NO_PATTERN),
                )
            ),
            NO_UPDATE,
            fault("web", None),
            *resolved("web was down"),
        ],
    ),
    scene(
        "cause-upstream-of-nginx",
        (*SHOP, front),
        [
            has_just_probed("api"),
            kill("api"),
            opens(
                Opening(
                    "api is down: connection refused (affects front)",
                    true=(
                        all_three("api", REFUSED),
                        all_three("front", '502 Bad Gateway; expected 200-299; page: "502 Bad Gateway"', "api"),
                    ),
                    wrong=("redis", "web", "assets", *NO_PATTERN),
                )
            ),
            NO_UPDATE,
            start("api"),
            *resolved("api was down, and with it front"),
        ],
    ),
    scene(
        "cause-nginx-stops",
        (*SHOP, front),
        [
            kill("front"),
            opens(
                Opening(
                    "front is down: connection refused",
                    true=(all_three("front", REFUSED),),
                    wrong=("redis", "api", "web", "assets", *NO_PATTERN),
                )
            ),
            NO_UPDATE,
            start("front"),
            *resolved("front was down"),
        ],
    ),
    scene(
        "cause-bad-version",
        (redis, api, replace(web, hosts=SIX, upgraded=(2, 5))),
        [
            kill("web-2", "web-5"),
            opens(
                Opening(
                    "2 of 6 instances of web fail: connection refused",
                    true=(
                        "all 2 failing instances of web have version=2; the 4 with version=1 pass",
                        f"web (web-2 and web-5): GET http://*/actuator/health: {REFUSED}",
                    ),
                    wrong=("redis", "api", *PLACES),
                )
            ),
            NO_UPDATE,
            start("web-2", "web-5"),
            *resolved("2 of 6 instances of web failed"),
        ],
    ),
    *(
        scene(
            f"cause-lost-{place.split()[0]}",
            tuple(replace(service, hosts=SIX) for service in (assets, images, sessions)),
            [
                lose_hosts(*hosts),
                opens(
                    Opening(
                        f"{count} instances of assets, images and sessions fail: nothing answers at {place}",
                        true=tuple(
                            f"{it} ({instances.format(it)}): * no connection to * within 2s"
                            for it in ("assets", "images", "sessions")
                        ),
                        wrong=(other, "version", "common cause", "is down", "failing instances"),
                    )
                ),
                NO_UPDATE,
                lose_hosts(),
                *resolved(f"{count} instances of assets, images and sessions failed"),
            ],
        )
        for hosts, count, instances, place, other in (
            ((2,), 3, "{0}-2", "host 10.0.1.2", "zone"),
            ((4, 5, 6), 9, "{0}-4, {0}-5 and {0}-6", "zone b", "host"),
        )
    ),
]

REDIS_PAGE = [
    told("page: RollcallCheckDown redis from {sender}"),
    # A rule's alert begins over a minute after the outage.
    page_names("*redis*", 50),
]

ASSETS_PAGE = "page: RollcallCheckDown assets from {sender}"
FLAPPING = "ticket: RollcallTargetFlapping assets-1 from the rule"
ASSETS_ERR = Opening(
    "about [234]0 % of the requests to assets fail: status 500",
    true=('assets: GET http://*: 500 Internal Server Error; expected 200-299; page: "500 Internal Server Error"',),
    wrong=("is down", *NO_PATTERN),
)
ON_ONE_HOST = tuple(Service(name, NGINX, 8090 + n, hosts=(8,)) for n, name in enumerate(("git", "mail", "wiki")))

TELLING = [
    scene(
        "instances-start",
        (assets,),
        [scale("assets", (*SIX, 7)), sees("critical", 4), LONG_ENOUGH, calm()],
        (DIRECT, RULES),
    ),
    scene(
        "restart-within-the-delay",
        (assets,),
        [
            kill("assets"),
            sees("critical", 3),
            start("assets"),
            silence_for(60),
            kill("assets"),
            told(ASSETS_PAGE),
        ],
        (DIRECT,),
        notify_after="30s",
    ),
    scene(
        "intermittent-errors",
        (assets,),
        [errors("assets", True), opens(ASSETS_ERR), errors("assets", False), *resolved("about * assets failed")],
    ),
    scene(
        "intermittent-errors",
        (assets,),
        [errors("assets", True), told(ASSETS_PAGE), page_names("about * fail with 500", 60), NO_UPDATE],
        (DIRECT, RULES),
    ),
    scene(
        "intermittent-errors-in-a-cluster",
        (replace(assets, hosts=SIX),),
        # The catalog does not have the output of a probe whose check passes.
        [errors("assets", True), opens(replace(ASSETS_ERR, true=())), silence_for(30)],
        daemons={"d1": {}, "d2": {}, "d3": {}},
        shared=True,
    ),
    scene(
        "crash-loop",
        (replace(assets, hosts=(1,)),),
        [crash_every(45, 20, "assets"), told(ASSETS_PAGE, FLAPPING), silence_until(280)],
        (DIRECT, RULES),
    ),
    scene(
        "host-dies",
        (assets, *ON_ONE_HOST),
        [
            lose_hosts(8),
            told("page: RollcallCheckDown git from d1, mail from d1, wiki from d1"),
            page_names("3 instances of 3 services fail at host=10.0.1.8*", 50, 3),
            NO_UPDATE,
        ],
        (DIRECT,),
    ),
    scene("rolling-restart", (assets,), [restart_in_turn("assets"), sees("passing", 3), calm()], (DIRECT,)),
    scene(
        "dependency-pages-once",
        SHOP,
        [*REDIS_OUTAGE, *REDIS_PAGE, LONG_ENOUGH, start("redis"), told(PAGE_ENDS), calm()],
        (DIRECT, RULES),
    ),
    scene(
        "dependent-pages-by-itself",
        SHOP,
        [
            kill("redis"),
            *REDIS_PAGE,
            sees("critical", 7),
            fault("web", "disk-full"),
            start("redis"),
            told(PAGE_ENDS, "page: RollcallCheckDown web from {sender}"),
            # Its own incident begins when it leaves that of redis.
            page_names("web still fails although redis has recovered*diskSpace: DOWN*", PATIENCE),
        ],
        (DIRECT, RULES),
    ),
    *(
        scene(
            "outage-long-after-a-dependency",
            (redis, replace(assets, depends_on=("redis",))),
            [kill("redis"), told(line % "redis"), silence_for(75), kill("assets"), told(line % "assets")],
            modes,
        )
        for line, modes in (
            ("chat: %s is down: connection refused", (CHAT,)),
            ("page: RollcallCheckDown %s from {sender}", (DIRECT, RULES)),
        )
    ),
    *(
        scene(
            "mute-only",
            # Too few fail for the guard to hold their statuses back.
            (assets, replace(images, hosts=(1,)), sessions),
            [
                mute(seconds, "assets", "images"),
                kill("assets", "images"),
                shows_down("assets"),
                shows_down("images"),
                start("images"),
                silence_in_the_window(),
                told(line),
                silence_for(30),
            ],
            modes,
        )
        for seconds, line, modes in (
            (110, "chat: assets is down: connection refused", (CHAT,)),
            # By then the rule would have paged.
            (140, "page: RollcallCheckDown assets from {sender}", (DIRECT, RULES)),
        )
    ),
    scene(
        "cluster-tells-once",
        SHOP,
        [
            kill("redis"),
            opens(
                replace(
                    REDIS_AND_DEPENDENTS,
                    # The catalog has the output of a failure, but not its reason.
                    title="redis is down: [Cc]onnection refused (affects api and web)",
                    true=tuple(map(in_a_cluster, REDIS_AND_DEPENDENTS.true)),
                )
            ),
            NO_UPDATE,
            start("redis"),
            *resolved(REDIS_WAS_DOWN),
        ],
        daemons={"d1": {}, "d2": {}, "d3": {}},
        shared=True,
    ),
]
