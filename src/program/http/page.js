"use strict";
// The server renders the page. This script fetches it again after each event of the stream, and polls as well, because
// the stream of a stopped process stays open. It uses timers, because a background tab gets no animation frames.
const POLL_MS = 1000;
const SILENCE_MS = 5000;
const part = (id) => document.getElementById(id);
const title = document.title;
let validUntil = 0;
let updatedAt, expiry, poll, fetching, fetchAgain;

// Shows the sections as current until they expire. Times count from before the request, because it may have hung.
function showLive(requestedAt) {
  const bar = part("validity");
  updatedAt = new Date(requestedAt);
  validUntil = requestedAt + (bar?.value ?? 0);
  const left = requestedAt + Math.min(bar?.dataset.expiresIn ?? Infinity, SILENCE_MS) - Date.now();
  if (left <= 0) return showUnknown();
  clearTimeout(expiry);
  expiry = setTimeout(showUnknown, left);
  announce("live", "Live");
}

function showUnknown() {
  part("who").textContent = "Leader unknown: this replica does not answer";
  for (const time of document.querySelectorAll("time")) time.textContent = new Date(time.dateTime).toLocaleString();
  announce("stale", "Last update: " + updatedAt.toLocaleString());
}

function announce(state, text) {
  const who = part("who").textContent;
  document.body.className = state;
  document.title = `${who} - ${title}`;
  part("live").textContent = text;
  // Tell screen readers about a new leader, but not about every extend.
  if (part("said").textContent !== who) part("said").textContent = who;
}

// Replaces only the nodes that differ, so that selected text and tooltips survive an update.
function patch(shown, next) {
  const children = [...next.childNodes];
  if (shown.childNodes.length !== children.length || !shown.cloneNode().isEqualNode(next.cloneNode())) {
    return shown.replaceWith(next);
  }
  children.forEach((child, index) => patch(shown.childNodes[index], child));
}

async function update() {
  fetchAgain = fetching;
  if (fetching) return;
  fetching = true;
  clearTimeout(poll);
  try {
    const requestedAt = Date.now();
    const answer = await fetch("./", { headers: { accept: "text/html" }, signal: AbortSignal.timeout(SILENCE_MS) });
    // Parse only the sections, because the new response's style and script have a different nonce.
    const [sections] = (await answer.text()).match(/<main id="status">.*?<\/main>/s);
    patch(part("status"), new DOMParser().parseFromString(sections, "text/html").getElementById("status"));
    showLive(requestedAt);
  } catch {
    showUnknown();
  }
  fetching = false;
  poll = setTimeout(update, fetchAgain ? 0 : POLL_MS);
}

function countDown() {
  if (part("validity")) {
    part("validity").value = Math.max(0, validUntil - Date.now());
    part("left").textContent = (part("validity").value / 1000).toFixed(1) + " s";
  }
  requestAnimationFrame(countDown);
}

// `for=0s` requests no promise, so that an open page never delays a release.
new EventSource("leader/stream?for=0s").onmessage = update;
showLive(Date.now() - performance.now());
update();
countDown();
