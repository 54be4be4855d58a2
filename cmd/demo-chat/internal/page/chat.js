// The chat client, which joins, reconnects, resumes and resends. It is independent of the page; view.js
// listens to its events. See cmd/demo-chat/PROTOCOL.md for the protocol.

const backoffMin = 250, backoffMax = 10_000; // milliseconds
const resendAfter = 1_000;
const probeAfter = 3_000; // of silence
const replyWithin = 5_000; // to a probe or to hello
const requestTimeout = 10_000;
const keysLast = 23 * 3_600_000; // a room remembers keys for 24 hours

// Browsers offer crypto.randomUUID only with HTTPS and on localhost.
const key = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), b => b.toString(16).padStart(2, "0")).join("");

/** What this client knows of a room. */
class Room {
  constructor(id) {
    this.id = id;
    this.lines = new Map(); // by id
    this.first = 0;
    this.last = 0;
    this.joined = false;
    this.refusal = ""; // why the node does not let this connection join
    this.known = false; // joined once, so that it can resume
    this.read = 0; // the last line that the user has seen
    this.draft = "";
    this.members = new Map(); // name -> devices
    this.pending = new Map(); // key -> {key, text, at, failed}
    this.typing = new Map(); // name -> until
  }

  get unread() { return Math.max(0, this.last - this.read); }
}

export class Chat extends EventTarget {
  constructor() {
    super();
    this.rooms = new Map();
    this.state = "off"; // connecting, online, waiting, off
    this.node = "";
    this.attempt = 0;
    this.fresh = 0; // until when a second device of this name may be somebody else
    this.bases = [location.origin]; // the chat's addresses, starting with the page's origin
    this.at = 0;
    this.session = JSON.parse(sessionStorage.getItem("session") ?? "null");
    this.restore();
    addEventListener("online", () => this.retryNow());
    document.addEventListener("visibilitychange", () => {
      if (document.hidden) return;
      this.probe();
      this.retryNow();
    });
    for (const e of ["pointerdown", "keydown"]) addEventListener(e, () => this.idle && this.retryNow());
  }

  get name() { return this.session?.name ?? ""; }

  emit(type, detail) { this.dispatchEvent(new CustomEvent(type, {detail})); }

  /** Stores the rooms with their drafts and unsent lines, so that they survive a reload. */
  save() {
    const rooms = [...this.rooms.values()].map(({id, read, draft, pending}) => ({id, read, draft, pending: [...pending.values()]}));
    sessionStorage.setItem("saved", JSON.stringify(rooms));
  }

  restore() {
    for (const {id, read, draft, pending} of JSON.parse(sessionStorage.getItem("saved") ?? "[]")) {
      for (const p of pending) if (Date.now() - p.at > keysLast) p.failed ||= "there was no reply for a day";
      this.rooms.set(id, Object.assign(new Room(id), {read, draft, pending: new Map(pending.map(p => [p.key, p]))}));
    }
  }

  /** Gets a token for a name and connects. */
  async enter(name) {
    await this.token("join", {method: "POST", headers: {"Content-Type": "application/json"}, body: JSON.stringify({name})});
    this.fresh = Date.now() + 5_000;
    this.connect();
  }

  async token(path, init) {
    const answer = await fetch(`${this.bases[this.at]}/${path}`, {...init, cache: "no-store", signal: AbortSignal.timeout(requestTimeout)});
    const body = await answer.json();
    if (!answer.ok) throw Object.assign(new Error(body.detail ?? "the chat is not responding"), {status: answer.status});
    this.session = body;
    sessionStorage.setItem("session", JSON.stringify(body));
  }

  /** Leaves the chat for good. */
  leave() {
    this.session = null;
    sessionStorage.removeItem("session");
    this.rooms.clear();
    this.save();
    this.stopWatching();
    clearTimeout(this.renewal);
    clearTimeout(this.timer);
    this.set("off");
    this.ws?.close(1000, "left");
    this.ws = null;
  }

  set(state, detail = "") {
    this.state = state;
    this.detail = detail;
    this.emit("state");
  }

  connect() {
    clearTimeout(this.timer);
    clearTimeout(this.renewal);
    this.idle = false;
    this.set("connecting");
    const ws = new WebSocket(`${this.bases[this.at].replace(/^http/, "ws")}/ws`);
    this.ws = ws;
    this.within = 0;
    ws.onopen = () => ws === this.ws && this.send({type: "hello", token: this.session.token, protocol: 1});
    ws.onmessage = e => {
      if (ws !== this.ws) return;
      this.stopWatching();
      this.silence = setTimeout(() => this.probe(), probeAfter);
      this.take(JSON.parse(e.data));
    };
    ws.onclose = e => ws === this.ws && this.closed(e);
    this.expectReply(replyWithin + 1_000 * this.attempt); // a slow network gets more time with each attempt
  }

  /**
   * Checks that the node still responds, because a hung node keeps its connections open and browsers cannot send pings.
   * A hidden tab sends no probes, so that the node can close its connection when it is idle.
   */
  probe() {
    if (this.state !== "online" || document.hidden) return;
    this.send({type: "renew", token: this.session.token});
    this.expectReply(replyWithin);
  }

  /** Abandons the connection unless a message arrives in time. */
  expectReply(within) {
    this.deadline ||= setTimeout(() => {
      this.ws.close(); // a hung node does not complete the closing handshake
      this.closed({code: 1006});
    }, within);
  }

  stopWatching() {
    clearTimeout(this.silence);
    clearTimeout(this.deadline);
    this.deadline = 0;
  }

  /** Plans the next connection after one has ended. */
  async closed(e) {
    this.ws = null;
    this.stopWatching();
    for (const r of this.rooms.values()) r.joined = false;
    if (!this.session) return;
    switch (e.code) {
    case 1003: case 1007: case 1008: case 1009: case 4003: case 4005:
      this.set("off", `The node closed the connection: ${e.reason || e.code}. Reload the page to continue.`);
      return;
    case 4004:
      this.idle = true;
      this.set("waiting", "Paused while you are away");
      return;
    case 4001:
      this.set("connecting");
      try {
        await this.token("join", {method: "POST", headers: {"Content-Type": "application/json"}, body: JSON.stringify({name: this.name})});
      } catch { /* the next attempt says it again */ }
    }
    if (!this.session) return;
    const lost = this.node;
    if (e.code === 1006 || e.code === 1012) this.at = (this.at + 1) % this.bases.length;
    // Full jitter spreads out the reconnections after a node fails.
    const most = e.code === 1012 && this.within ? this.within : Math.min(backoffMax, backoffMin * 2 ** this.attempt);
    this.attempt++;
    const wait = Math.max(30, Math.random() * most);
    this.set("waiting", e.code === 1012 ? `${lost} is shutting down. Moving to another node` : e.code === 1006 && lost ? `${lost} is not responding. Moving to another node` : "Reconnecting");
    this.timer = setTimeout(() => this.connect(), wait);
  }

  /** Learns where else the chat answers. */
  async learn() {
    try {
      const {peers} = await (await fetch(`${this.bases[this.at]}/nodes`, {cache: "no-store"})).json();
      const here = this.bases[this.at];
      this.bases = [here, ...peers.filter(p => p !== here)];
      this.at = 0;
    } catch { /* the next welcome asks again */ }
  }

  retryNow() {
    if (this.state === "waiting" && this.session) this.connect();
  }

  send(m) {
    if (this.ws?.readyState !== WebSocket.OPEN) return false;
    this.ws.send(JSON.stringify(m));
    return true;
  }

  /** Joins a room, now or as soon as there is a connection. */
  join(id) {
    let r = this.rooms.get(id);
    if (!r) this.rooms.set(id, r = new Room(id));
    if (this.state === "online" && !r.joined) this.rejoin(r);
    return r;
  }

  rejoin(r) { this.send(r.known ? {type: "join", room: r.id, after: r.last} : {type: "join", room: r.id}); }

  leaveRoom(id) {
    this.send({type: "leave", room: id});
    this.rooms.delete(id);
    for (const r of this.rooms.values()) if (r.refusal) this.rejoin(r); // it may fit now
  }

  /** Says something; it is sent until the room has it, and posted once. */
  say(id, text) {
    const r = this.rooms.get(id), p = {key: key(), text, at: Date.now(), failed: ""};
    r.pending.set(p.key, p);
    if (r.joined) this.post(r, p);
    this.emit("lines", {room: r, fresh: []});
  }

  post(r, p) { this.send({type: "say", room: r.id, id: p.key, text: p.text}); }

  /** Removes a line that was not sent. */
  discard(r, p) {
    r.pending.delete(p.key);
    this.emit("lines", {room: r, fresh: []});
  }

  types(id) { if (this.rooms.get(id)?.joined) this.send({type: "typing", room: id}); }

  earlier(id) {
    const r = this.rooms.get(id);
    if (r.joined && r.first > 1) this.send({type: "history", room: id, before: r.first, limit: 50});
  }

  take(m) {
    const r = this.rooms.get(m.room);
    switch (m.type) {
    case "welcome":
      this.attempt = 0;
      this.node = m.node;
      this.renewAt(m.expires);
      this.set("online");
      this.learn();
      for (const room of this.rooms.values()) this.rejoin(room);
      break;
    case "renewed": if (m.expires !== this.expires) this.renewAt(m.expires); break;
    case "said": // a line that was resent after a reload may be older than the loaded lines
      if (r && m.line <= r.last && r.pending.delete(m.id)) this.emit("lines", {room: r, fresh: []});
      break;
    case "bye": this.within = m.reconnectWithin; break;
    case "joined":
      if (!r) break;
      r.joined = true;
      r.refusal = "";
      r.members = new Map(m.members.map(x => [x.name, x.devices]));
      if (!r.known) [r.known, r.last] = [true, m.lines.length ? m.lines[0].id - 1 : m.last];
      this.add(r, m.lines);
      if (m.gap) this.send({type: "history", room: r.id, before: m.gap.to + 1, limit: 200});
      for (const p of r.pending.values()) if (!p.failed) this.post(r, p);
      this.meet(r);
      break;
    case "lines": if (r) this.add(r, m.lines); break;
    case "history": if (r) this.add(r, m.lines, true); break;
    case "presence":
      if (!r) break;
      for (const c of m.changes) c.devices ? r.members.set(c.name, c.devices) : r.members.delete(c.name);
      this.meet(r);
      break;
    case "typing":
      if (!r) break;
      for (const n of m.names) if (n !== this.name) r.typing.set(n, Date.now() + 4_000);
      this.emit("typing", {room: r});
      break;
    case "error": this.refused(m, r); break;
    }
  }

  /** Tells who is in a room, and once, soon after entering, that somebody has this name already. */
  meet(r) {
    if (Date.now() < this.fresh && r.members.get(this.name) > 1) {
      this.fresh = 0;
      this.emit("taken");
    }
    this.emit("members", {room: r});
  }

  /** Adds lines, each once, in the order of their ids; asks for what is missing. */
  add(r, lines, old = false) {
    const fresh = [];
    for (const l of lines) {
      if (r.lines.has(l.id)) continue;
      r.lines.set(l.id, l);
      fresh.push(l);
      if (l.name === this.name) r.pending.delete(l.key);
      r.typing.delete(l.name);
    }
    if (lines.length && !old && lines[0].id > r.last + 1 && r.last > 0) this.send({type: "history", room: r.id, before: lines[0].id, limit: 200});
    for (const l of fresh) {
      r.first = r.first ? Math.min(r.first, l.id) : l.id;
      r.last = Math.max(r.last, l.id);
    }
    if (old && fresh.length && fresh[0].id > r.first) { // a hole was filled from its end: is it closed?
      if (!r.lines.has(fresh[0].id - 1)) this.send({type: "history", room: r.id, before: fresh[0].id, limit: 200});
    }
    this.emit("lines", {room: r, fresh, old});
  }

  refused(m, r) {
    const p = r?.pending.get(m.id);
    if (m.re === "say" && p) {
      if (m.retry) setTimeout(() => r.joined && r.pending.has(p.key) && this.post(r, p), resendAfter * (1 + Math.random()));
      else p.failed = m.text;
      this.emit("lines", {room: r, fresh: []});
    } else if (m.re === "join" && r && m.retry) {
      setTimeout(() => this.rooms.has(r.id) && !r.joined && this.rejoin(r), resendAfter * (1 + Math.random()));
    } else if (m.re === "join" && r) {
      r.refusal = m.text;
      this.emit("lines", {room: r, fresh: []});
    } else if (m.re !== "typing" && m.re !== "renew") {
      this.emit("notice", {text: m.text, room: m.room, re: m.re});
    }
  }

  /** Renews the token when half of its time is over. */
  renewAt(expires) {
    this.expires = expires;
    clearTimeout(this.renewal);
    const wait = Math.max(5_000, (expires * 1000 - Date.now()) / 2);
    this.renewal = setTimeout(async () => {
      try {
        await this.token("renew", {method: "POST", headers: {Authorization: `Bearer ${this.session.token}`}});
        this.send({type: "renew", token: this.session.token});
      } catch { this.renewAt(expires); }
    }, Math.min(wait, 2 ** 31 - 1));
  }
}
