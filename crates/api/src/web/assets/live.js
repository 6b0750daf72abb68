// Keeps the page up to date: waits for a change, fetches the page again, and changes only what
// differs, so that focus, selection and typed text stay. Everything else works without this script.

const live = document.getElementById("live");
const offline = document.getElementById("offline");

// Milliseconds between fetches: at least, for pages that cannot wait for changes, and after an error.
const MIN_PAUSE = 200;
const POLL = 3000;
const RETRY = 2000;
// A daemon that hangs is as good as none.
const TIMEOUT = 20000;

const sleep = (millis) => new Promise((resolve) => setTimeout(resolve, millis));
const get = (url) => fetch(url, { cache: "no-cache", signal: AbortSignal.timeout(TIMEOUT) });
const identity = (node) => `${node.nodeName} ${node.dataset?.key ?? ""}`;

const UTC = /(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) UTC/g;
const TIME = { hour: "2-digit", minute: "2-digit", second: "2-digit", timeZoneName: "short" };
const timeOnly = new Intl.DateTimeFormat(undefined, TIME);
const withDate = new Intl.DateTimeFormat(undefined, { year: "numeric", month: "short", day: "numeric", ...TIME });

// Turns the times in a text, which the daemon writes in UTC, into those of the browser's zone.
function local(text, today) {
  return text.replace(UTC, (whole, day, time) => {
    const at = new Date(`${day}T${time}Z`);
    if (Number.isNaN(at.getTime())) return whole;
    return (at.toDateString() === today ? timeOnly : withDate).format(at);
  });
}

// Only where the daemon puts times of its own: what a target has written stays as it is.
function localize(root) {
  const today = new Date().toDateString();
  for (const node of root.querySelectorAll(".clock, svg title")) {
    // The time of rendering may still be read tomorrow.
    node.textContent = local(node.textContent, node.id === "rendered" ? null : today);
  }
  for (const node of root.querySelectorAll("[title]")) node.title = local(node.title, null);
}

function showOffline() {
  if (!offline.hidden) return;
  const rendered = document.getElementById("rendered")?.textContent;
  if (rendered) document.getElementById("last-seen").textContent = `This is how things stood at ${rendered}.`;
  document.title = "No connection";
  offline.hidden = false;
}

// Makes `node` equal to `wanted`, except for what the user has opened or closed.
function update(node, wanted) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.nodeValue !== wanted.nodeValue) node.nodeValue = wanted.nodeValue;
    return;
  }
  for (const name of new Set([...node.getAttributeNames(), ...wanted.getAttributeNames()])) {
    const value = wanted.getAttribute(name);
    if (name === "open" || value === node.getAttribute(name)) continue;
    if (value === null) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  if (node.localName !== "noscript") updateChildren(node, wanted);
}

function updateChildren(parent, wanted) {
  const unused = new Map();
  for (const child of parent.childNodes) {
    const key = identity(child);
    if (!unused.has(key)) unused.set(key, []);
    unused.get(key).push(child);
  }
  const children = [...wanted.childNodes].map((child) => {
    const existing = unused.get(identity(child))?.shift();
    if (existing) update(existing, child);
    return existing ?? child;
  });
  for (const child of [...unused.values()].flat()) child.remove();
  let next = parent.firstChild;
  for (const child of children) {
    if (child === next) next = next.nextSibling;
    else parent.insertBefore(child, next);
  }
}

async function refresh() {
  const response = await get(location.href);
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const wanted = page.getElementById("live");
  if (!wanted) throw new Error(`${response.status} ${response.statusText}`);
  document.title = page.title;
  localize(wanted);
  const focused = document.activeElement;
  update(live, wanted);
  // An element that has moved has lost the focus.
  if (focused !== document.activeElement) focused.focus({ preventScroll: true });
}

async function follow() {
  for (;;) {
    try {
      const { sequence: after, incidents } = live.dataset;
      if (offline.hidden) await (after ? get(`changes?after=${after}&incidents=${incidents ?? 0}`) : sleep(POLL));
      while (document.hidden) {
        await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
      }
      const began = performance.now();
      await refresh();
      offline.hidden = true;
      // An expensive page is fetched less often.
      await sleep(Math.max(MIN_PAUSE, 2 * (performance.now() - began)));
    } catch {
      showOffline();
      await sleep(RETRY);
    }
  }
}

localize(live);
const notice = document.getElementById("notice");
if (notice) {
  const url = new URL(location);
  url.searchParams.delete("done");
  history.replaceState(null, "", url);
  setTimeout(() => notice.remove(), 5000);
}
// The address of an error page may be that of a button, and a report is too costly to make again and again.
if (!live.querySelector(".problem, .still")) follow();
