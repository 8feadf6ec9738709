// SPDX-License-Identifier: Apache-2.0
// Keeps a page up to date: it asks for its changing part whole, and only what differs is touched, so that focus,
// selection and what was opened stay.
"use strict";
const main = document.querySelector("main[data-live]"), live = document.getElementById("live"), pause = document.getElementById("pause");

// A link has its secret in the fragment, which reaches no access log. It is posted, and removed from the address bar.
async function logIn() {
  const secret = /^#secret=(.+)/.exec(location.hash)?.[1], form = document.querySelector("form.login");
  if (!secret) return;
  history.replaceState(null, "", location.pathname + location.search);
  if (!form) return; // logged in already
  form.elements.secret.value = secret;
  const r = await fetch(form.action, {method: "POST", body: new URLSearchParams({secret}), redirect: "manual"}).catch(() => null);
  if (r?.type === "opaqueredirect" && !/\/log-?in$/.test(location.pathname)) location.reload(); else form.submit();
}
addEventListener("hashchange", logIn);
logIn();

function key(n) { return n.nodeType === 1 ? n.getAttribute("data-key") : null; }

// alike finds an element's twin from at on: a note that has come or gone before it must not have it made anew.
function alike(at, want) {
  if (want.nodeType !== 1) return at;
  while (at && (at.nodeName !== want.nodeName || key(at))) at = at.nextSibling;
  return at;
}

function morph(old, now) {
  if (old.nodeName === "FORM" && old.querySelector(":is(input, select, textarea):focus")) { // somebody types there
    const buttons = now.querySelectorAll("button");
    old.querySelectorAll("button").forEach((b, i) => { b.disabled = buttons[i]?.disabled ?? b.disabled; });
    return;
  }
  for (const a of [...old.attributes]) if (!now.hasAttribute(a.name) && a.name !== "open") old.removeAttribute(a.name);
  for (const a of now.attributes) if (a.name !== "open" && old.getAttribute(a.name) !== a.value) old.setAttribute(a.name, a.value);
  const keyed = new Map();
  for (const c of old.children) if (key(c)) keyed.set(key(c), c);
  let at = old.firstChild;
  for (const want of [...now.childNodes]) {
    const k = key(want);
    let have = k ? keyed.get(k) : alike(at, want);
    if (k && have) keyed.delete(k);
    if (have && have.nodeType === want.nodeType && have.nodeName === want.nodeName && key(have) === k) {
      if (have === at) at = at.nextSibling; else old.insertBefore(have, at);
      if (want.nodeType === 1) morph(have, want); else if (have.data !== want.data) have.data = want.data;
    } else {
      old.insertBefore(want, at);
      if (k && want.closest(".tree")) want.classList.add("new"); // it has started, or moved here
    }
  }
  while (at) { const next = at.nextSibling; at.remove(); at = next; }
}

function say(text, how) {
  if (live.textContent !== text) live.textContent = text;
  live.className = "live " + how;
}

function show(html) {
  const now = main.cloneNode(false), focus = document.activeElement;
  now.innerHTML = html;
  morph(main, now);
  if (focus && focus.isConnected && focus !== document.activeElement) focus.focus({preventScroll: true}); // its row has moved
}

let paused = false, asking = false, timer, shown = new Date();

async function refresh() {
  clearTimeout(timer);
  if (paused || asking || document.hidden) return; // a page that nobody sees costs nothing
  asking = true;
  const u = new URL(location.origin + location.pathname + location.search);
  u.searchParams.set("live", "1");
  let trouble = "No connection, retrying";
  try {
    const r = await fetch(u, {signal: AbortSignal.timeout(8000), redirect: "manual"});
    const title = r.headers.get("Banyan-Title"), html = await r.text(); // a proxy's own page has no such title
    if (title && !paused) {
      show(html);
      document.title = decodeURIComponent(title);
      shown = new Date();
      trouble = "";
    } else if (r.status === 401 || r.status === 403 || r.type === "opaqueredirect") {
      trouble = "Logged out, reload the page";
    }
  } catch {
    // trouble says it
  }
  asking = false;
  if (paused) return;
  if (trouble) say(trouble + ". This is from " + shown.toLocaleTimeString(), "lost"); else say("Live", "on");
  timer = setTimeout(refresh, Number(main.dataset.live));
}

if (main) {
  pause.hidden = false;
  pause.addEventListener("click", () => {
    paused = !paused;
    pause.textContent = paused ? "Resume" : "Pause";
    if (paused) say("Paused", "");
    refresh();
  });
  document.addEventListener("visibilitychange", refresh);
  say("Live", "on");
  refresh();
}

// A double click posts once, also on a program's own page, whose forms have no token.
let posted = -Infinity;
document.addEventListener("submit", e => {
  if (e.target.method !== "post") return;
  if (e.timeStamp - posted < 1000) e.preventDefault(); else posted = e.timeStamp;
});
