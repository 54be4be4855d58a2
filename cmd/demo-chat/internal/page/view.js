// The chat's user interface. Text from other users is inserted only through textContent.
import {Chat} from "./chat.js";

const $ = id => document.getElementById(id);
const chat = new Chat();
const suggested = ["lobby", "random", "help"];
const maxText = 2000, maxName = 64; // bytes
const bytesOf = s => new TextEncoder().encode(s).length;
let current = "lobby";

function el(tag, className, text) {
  const e = document.createElement(tag);
  if (className) e.className = className;
  if (text !== undefined) e.textContent = text;
  return e;
}

/** Removes the punctuation that follows an address. A closing bracket stays if the address has opened it. */
function withoutPunctuation(url) {
  const opening = {")": "(", "]": "[", "}": "{"};
  while (/[.,:;!?'")\]}>]$/.test(url)) {
    const last = url.at(-1);
    if (opening[last] && url.split(opening[last]).length >= url.split(last).length) break;
    url = url.slice(0, -1);
  }
  return url;
}

/** The text of a line, in which web addresses are links. */
function linked(text) {
  const p = el("p", "text");
  let at = 0;
  for (const {0: word, index} of text.matchAll(/\bhttps?:\/\/\S+/gi)) {
    const url = withoutPunctuation(word);
    if (!URL.canParse(url)) continue;
    const a = el("a", "", url);
    a.href = url;
    a.target = "_blank";
    a.rel = "noopener noreferrer nofollow";
    p.append(text.slice(at, index), a);
    at = index + url.length;
  }
  p.append(text.slice(at));
  return p;
}

const hue = name => [...name].reduce((h, c) => (h * 31 + c.codePointAt(0)) % 360, 7);

function avatar(name, into = el("span", "avatar")) {
  const words = name.split(/\s+/);
  into.textContent = words.slice(0, 2).map(w => [...w][0] ?? "").join("").toUpperCase();
  into.style.setProperty("--hue", hue(name));
  into.setAttribute("aria-hidden", "true");
  return into;
}

const clock = new Intl.DateTimeFormat(undefined, {hour: "2-digit", minute: "2-digit"});
const day = new Intl.DateTimeFormat(undefined, {weekday: "long", day: "numeric", month: "long"});

// --- entering and leaving -------------------------------------------------

function show() {
  const inside = Boolean(chat.session);
  $("welcome").hidden = inside;
  $("app").hidden = !inside;
  if (!inside) {
    $("name").focus();
    return;
  }
  $("my-name").textContent = chat.name;
  avatar(chat.name, $("my-avatar"));
  if (!chat.rooms.size) chat.join("lobby");
  const asked = new URLSearchParams(location.search).get("room");
  open(roomOf(asked ?? "") || (sessionStorage.getItem("current") ?? "lobby"));
  $("text").focus();
}

$("enter").addEventListener("submit", async e => {
  e.preventDefault();
  $("enter-error").textContent = "";
  const name = $("name").value.trim();
  try {
    await chat.enter(name);
    show();
  } catch (problem) {
    $("enter-error").textContent = problem.status !== 422 ? "The chat is not responding. Try again in a moment."
      : bytesOf(name) > maxName ? `This name is too long: it has ${bytesOf(name)} bytes, and the limit is ${maxName}.`
      : "Choose a name of letters, digits, spaces or emoji.";
    $("name").focus();
  }
});

$("leave").addEventListener("click", () => {
  chat.leave();
  $("text").value = "";
  sessionStorage.removeItem("current");
  $("log").replaceChildren();
  show();
});

// --- rooms ----------------------------------------------------------------

/** The room that somebody means, or nothing when no room can have this name. */
function roomOf(typed) {
  const id = typed.trim().toLowerCase().replace(/^#/, "").replace(/\s+/g, "-");
  return /^[a-z0-9][a-z0-9._-]{0,63}$/.test(id) ? id : "";
}

function open(id) {
  current = id;
  history.replaceState(null, "", `?room=${id}`); // a link to this room
  const r = chat.join(id);
  sessionStorage.setItem("current", id);
  r.read = Math.max(r.read, r.last);
  chat.save();
  $("text").value = r.draft;
  fit();
  $("title").textContent = id;
  document.title = `${id} · Chat`;
  $("log").replaceChildren();
  drawRooms();
  drawMembers();
  drawTyping();
  drawLines({opened: true});
  $("rooms").querySelector("[aria-current]").scrollIntoView({block: "nearest", inline: "nearest"});
}

function roomItem(id) {
  const item = el("li"), button = el("button", "pick");
  button.type = "button";
  button.dataset.room = id;
  button.append(el("span", "hash", "#"), el("span", "label", id));
  button.addEventListener("click", () => { open(id); $("text").focus(); });
  item.append(button);
  return item;
}

// drawRooms reuses the buttons, because replacing one while it is pressed loses the click.
function drawRooms() {
  const ids = [...new Set([...suggested, ...chat.rooms.keys()])], list = $("rooms");
  const items = new Map([...list.children].map(item => [item.firstChild.dataset.room, item]));
  for (const [id, item] of items) if (!ids.includes(id)) item.remove();
  list.append(...ids.filter(id => !items.has(id)).map(roomItem));
  for (const button of list.querySelectorAll("button")) {
    const id = button.dataset.room, r = chat.rooms.get(id);
    button.ariaCurrent = id === current ? "page" : null;
    button.classList.toggle("closed", !r);
    button.querySelector(".badge")?.remove();
    if (r?.unread) {
      const badge = el("span", "badge", r.unread > 99 ? "99+" : String(r.unread));
      badge.append(el("span", "hidden", " unread"));
      button.append(badge);
    }
  }
}

$("open").addEventListener("submit", e => {
  e.preventDefault();
  const id = roomOf($("room").value);
  if (!id) {
    notice("A room name may contain the letters a to z, digits, dots and dashes.");
    return;
  }
  $("room").value = "";
  open(id);
  $("text").focus();
});

$("close-room").addEventListener("click", () => {
  chat.leaveRoom(current);
  open([...chat.rooms.keys()][0] ?? "lobby");
});

// --- lines ----------------------------------------------------------------

const scroll = $("scroll");
const atEnd = () => scroll.scrollHeight - scroll.scrollTop - scroll.clientHeight < 60;
let following = true; // whether the view stays at the newest line
const toEnd = () => { scroll.scrollTop = scroll.scrollHeight; following = true; hide($("jump"), true); };
$("jump").addEventListener("click", toEnd);

// The list is resized, for example, when a phone shows its keyboard. A scroll event can arrive before the observer has
// run, and does not mean that the user has left the newest line.
const size = () => `${scroll.offsetWidth}x${scroll.offsetHeight}`;
let observed = "";
scroll.addEventListener("scroll", () => { if (size() === observed && (following = atEnd())) hide($("jump"), true); });
new ResizeObserver(() => {
  observed = size();
  if (following) toEnd();
}).observe(scroll);

/** Hides or shows a button of the message list, without losing the focus. */
function hide(button, hidden) {
  if (hidden && button === document.activeElement) scroll.focus();
  button.hidden = hidden;
}

$("earlier").addEventListener("click", () => chat.earlier(current));

/** A line as an item; the one before decides what it repeats. */
function item(l, before) {
  const row = el("div", "line");
  row.dataset.id = l.id;
  const date = new Date(l.at);
  const newDay = !before || new Date(before.at).toDateString() !== date.toDateString();
  if (newDay) row.append(el("p", "day", day.format(date)));
  const same = before && !newDay && before.name === l.name && l.at - before.at < 5 * 60_000;
  row.classList.toggle("follows", Boolean(same));
  row.classList.toggle("mine", l.name === chat.name);
  const body = el("div", "body"), head = el("p", "head"), name = el("b", "name", l.name), at = el("time", "", clock.format(date));
  name.dir = "auto";
  at.dateTime = date.toISOString();
  head.append(name, " ", at);
  const text = linked(l.text);
  text.dir = "auto";
  body.append(head, text);
  row.append(avatar(l.name), body);
  return row;
}

function quietButton(label, onClick) {
  const button = el("button", "quiet", label);
  button.type = "button";
  button.addEventListener("click", onClick);
  return button;
}

/** Returns the item of a line that the room does not have yet. A rejected line can be edited or discarded. */
function pendingItem(r, p, before) {
  const row = item({id: p.key, name: chat.name, text: p.text, at: p.at}, p.failed ? {name: "", at: p.at} : before);
  const note = el("p", "note", p.failed ? `Not sent: ${p.failed}` : r.refusal ? "Waiting until you are in this room" : "Sending…");
  row.classList.add("pending");
  row.querySelector(".body").append(note);
  if (!p.failed) return row;

  const discard = () => {
    chat.discard(r, p);
    $("text").focus();
  };
  const edit = () => {
    $("text").value = r.draft = [r.draft, p.text].filter(Boolean).join("\n");
    fit();
    discard();
  };
  row.classList.add("failed");
  note.append(" ", quietButton("Edit", edit), " ", quietButton("Discard", discard));
  return row;
}

/** Brings the log in line with what is known: lines in order, then what waits. */
function drawLines({opened = false, news = false} = {}) {
  const r = chat.rooms.get(current), log = $("log"), stick = opened || atEnd(), height = scroll.scrollHeight;
  // Rejected lines stay, so that their buttons keep the focus.
  for (const row of log.querySelectorAll(".pending")) if (!row.matches(".failed") || !r.pending.has(row.dataset.id)) row.remove();
  const ids = [...r.lines.keys()].sort((a, b) => a - b);
  const there = new Map([...log.children].map(row => [Number(row.dataset.id), row]));
  const top = log.firstElementChild?.dataset.id;
  let before = null, next = log.firstElementChild;
  for (const id of ids) {
    const l = r.lines.get(id);
    let row = there.get(id);
    if (!row || row.dataset.before !== String(before?.id ?? "")) {
      const fresh = item(l, before);
      fresh.dataset.before = before?.id ?? "";
      if (row) {
        if (next === row) next = fresh;
        row.replaceWith(fresh);
      } else {
        log.insertBefore(fresh, next);
      }
      row = fresh;
    }
    next = row.nextElementSibling;
    before = l;
  }
  for (const p of r.pending.values()) {
    if (!log.querySelector(`.failed[data-id="${p.key}"]`)) log.append(pendingItem(r, p, before));
    before = {name: chat.name, at: p.at, id: p.key};
  }
  hide($("earlier"), !(r.first > 1));
  $("empty").hidden = !(r.known && !r.lines.size && !r.pending.size);
  $("refusal").textContent = r.refusal && `You are not in this room, because ${r.refusal}.`;
  if (stick) toEnd();
  else if (top && log.firstElementChild?.dataset.id !== top) scroll.scrollTop += scroll.scrollHeight - height;
  else if (news) $("jump").hidden = false;
}

chat.addEventListener("lines", e => {
  const {room, fresh, old} = e.detail;
  if (room.id === current) {
    room.read = room.last;
    drawLines({news: !old && fresh.length > 0});
    drawTyping();
  } else {
    drawRooms();
  }
  chat.save();
});

// --- people ---------------------------------------------------------------

function drawMembers() {
  const r = chat.rooms.get(current);
  const names = [...r.members.keys()].sort((a, b) => a.localeCompare(b));
  $("count").textContent = r.joined ? `${names.length} ${names.length === 1 ? "person" : "people"}` : " ";
  $("members").replaceChildren(...names.slice(0, 500).map(name => {
    const li = el("li"), n = r.members.get(name), label = el("span", "who");
    const b = el("b", "", name);
    b.dir = "auto";
    label.append(b);
    if (name === chat.name) label.append(el("small", "", "you"));
    li.append(avatar(name), label);
    if (n > 1) {
      const d = el("span", "devices", `×${n}`);
      d.title = `${n} devices`;
      li.append(d);
    }
    return li;
  }));
  if (names.length > 500) $("members").append(el("li", "muted", `and ${names.length - 500} more`));
}

chat.addEventListener("taken", () => notice(`${chat.name} is already here. If that is not you on another device, leave and join with another name.`));
chat.addEventListener("members", e => { if (e.detail.room.id === current) drawMembers(); drawRooms(); });

// On narrow screens, the member list overlays the messages.
function showPeople(open) {
  $("app").classList.toggle("with-people", open);
  $("people-toggle").setAttribute("aria-expanded", String(open));
  $(open ? "people-close" : "people-toggle").focus();
}
$("people-toggle").addEventListener("click", () => showPeople(!$("app").classList.contains("with-people")));
$("people-close").addEventListener("click", () => showPeople(false));
$("people").addEventListener("keydown", e => { if (e.key === "Escape") showPeople(false); });

function drawTyping() {
  const r = chat.rooms.get(current), now = Date.now();
  for (const [name, until] of r?.typing ?? []) if (until < now) r.typing.delete(name);
  const names = [...(r?.typing.keys() ?? [])];
  $("typing").textContent = names.length === 0 ? "" : names.length === 1 ? `${names[0]} is typing…` : names.length === 2 ? `${names[0]} and ${names[1]} are typing…` : "Several people are typing…";
}
chat.addEventListener("typing", drawTyping);
setInterval(drawTyping, 1_000);

// --- saying ---------------------------------------------------------------

const text = $("text");
let typedAt = 0;

function fit() {
  checkLength();
  text.style.setProperty("height", "auto");
  text.style.setProperty("height", `${Math.min(text.scrollHeight, 160)}px`);
}

/** Reports whether the draft can be sent, and shows the reason if it cannot. */
function checkLength() {
  const bytes = bytesOf(text.value.trim()), fits = bytes <= maxText;
  $("too-long").textContent = fits ? "" : `This message is too long: it has ${bytes} bytes, and the limit is ${maxText}.`;
  return fits;
}

function submit() {
  const said = text.value.trim();
  if (!said || !checkLength()) return;
  text.value = chat.rooms.get(current).draft = "";
  typedAt = 0;
  fit();
  chat.say(current, said);
  toEnd();
}

$("say").addEventListener("submit", e => { e.preventDefault(); submit(); text.focus(); });
text.addEventListener("keydown", e => {
  if (e.key === "Enter" && !e.shiftKey && !e.isComposing) {
    e.preventDefault();
    submit();
  }
});
text.addEventListener("keypress", e => { if (e.key === "Enter" && !e.shiftKey) e.preventDefault(); }); // what keydown has sent
text.addEventListener("input", () => {
  chat.rooms.get(current).draft = text.value;
  chat.save();
  fit();
  if (text.value && Date.now() - typedAt > 2_000) {
    typedAt = Date.now();
    chat.types(current);
  }
});

// Unsent lines survive a reload, but not closing the tab.
addEventListener("beforeunload", e => { if ([...chat.rooms.values()].some(r => r.pending.size)) e.preventDefault(); });

// --- the connection -------------------------------------------------------

function drawState() {
  const labels = {connecting: "Connecting…", online: "Connected", waiting: chat.detail || "Reconnecting", off: "Not connected"};
  $("state").textContent = labels[chat.state];
  $("state").dataset.state = chat.state;
  $("node").textContent = chat.state === "online" ? `on ${chat.node}` : "not connected";
  if (chat.session && chat.state === "off" && chat.detail) notice(chat.detail);
}
chat.addEventListener("state", drawState);

let noticeTimer;
function notice(message) {
  $("notice").textContent = message;
  $("notice").hidden = false;
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => { $("notice").hidden = true; }, 8_000);
}
chat.addEventListener("notice", e => notice(e.detail.text));

show();
drawState();
if (chat.session) chat.connect();
