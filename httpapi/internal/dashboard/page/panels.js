// The summary and the smaller panels: members, this node, the journal, hot entities and moves.
import { $, h, show, keyed, text, count, plural, bytes, ms, clock, breakable } from "./dom.js"
import { nodeName } from "./model.js"

// facts renders the summary.
export function facts(model, node, died) {
  const t = model.totals(), members = model.members, up = members.filter((m) => m.status === "up").length
  const expected = model.expected(died)
  const out = [
    ["Members up", `${up}`, `of ${expected}`, up === expected ? "" : "warn"],
    ["Shards running", count(t.running), `of ${count(t.shards)}`, t.running === t.shards ? "" : "warn"],
    ["Moving", count(t.moving), t.unassigned ? `${count(t.unassigned)} unassigned` : "", t.unassigned ? "bad" : t.moving ? "warn" : ""],
  ]
  if (node) {
    const sum = (f) => node.types.reduce((n, type) => n + type[f], 0), waiting = sum("buffered") + sum("parked")
    out.push(["Session left", node.session.held ? ms(node.session.leftMs) : "none", `of ${ms(node.session.ttlMs)}`, !node.session.held ? "bad" : node.session.leftMs < node.session.ttlMs / 3 ? "warn" : ""])
    out.push(["Waiting calls", count(waiting), "on this node", waiting ? "warn" : ""])
    out.push(["Journal lag", node.journal ? ms(node.journal.lagMs) : "–", node.journal ? plural(node.journal.writing, "write") : "not measured", node.journal?.lagMs > 1000 ? "bad" : ""])
    out.push(["Ready", node.ready ? "yes" : "no", node.ready ? `up ${ms(node.upMs)}` : plural(node.reasons.length, "reason"), node.ready ? "" : "bad"])
  }
  keyed($("facts"), out, (f) => f[0],
    ([name]) => h("div", {}, h("dt", {}, name), h("dd", {}, h("span", {}), " ", h("small", {}))),
    (el, [, value, more, how]) => {
      if (el.className !== how) el.className = how
      text(el.querySelector("span"), value)
      text(el.querySelector("small"), more)
    })
}

// members renders the members by zone. steer(member, operation) is called when a button is clicked,
// and point(id) when a member is hovered or focused. memory has the memory use of the nodes.
export function members(model, node, { steer, point }, died, memory) {
  const zones = Map.groupBy(model.members, (m) => m.zone), owned = model.owned()
  const placed = new Map((model.placement?.nodes ?? []).map((n) => [n.id, n])), silent = new Map((node?.silences ?? []).map((s) => [s.id, s.ms]))
  const used = new Map(memory.map((u) => [u.id, u]))
  text($("members-note"), plural(zones.size, "zone"))
  keyed($("zones"), [...zones], ([zone]) => "zone " + zone,
    ([zone]) => h("div", { class: "zone" }, h("h3", {}, h("span", {}, zone || "no zone"), h("span", {})), h("ul", { "aria-label": zone ? "Members in zone " + zone : "Members without a zone" })),
    (el, [, list]) => {
      text(el.querySelector("h3 span:last-child"), plural(list.length, "member"))
      keyed(el.querySelector("ul"), list, (m) => m.id, (m) => member(m, steer, point), (li, m) => update(li, m))
    })
  show($("died"), died, () => died.length && h("div", { class: "zone" }, h("h3", {}, h("span", {}, "crashed"), h("span", {}, "not replaced yet")), h("ul", {}, died.map((p) =>
    h("li", { class: "member died" }, h("span", { class: "swatch", style: { background: model.colour(p.about) } }), h("p", { class: "name" }, p.about), h("p", { class: "more" }, `crashed at ${clock(p.since)}`))))))

  function update(li, m) {
    const p = placed.get(m.id)
    li.steered = m
    li.querySelector(".swatch").style.background = model.colour(m.id)
    const tags = [
      m.status !== "up" && [m.status, m.status === "down" ? "bad" : "warn"], m.id === model.list.leader && ["leader", "lead"], m.voter && ["voter", ""],
      m.id === model.list.self && ["this node", ""], p?.cordon === "cordoned" && ["cordoned", "warn"], p?.cordon === "draining" && [owned.get(m.id) ? "draining" : "drained", "warn"], p?.silent && ["unresponsive", "bad"],
    ].filter(Boolean)
    show(li.querySelector(".name"), [m.addr, tags], () => [h("span", { title: m.addr }, nodeName(m)), ...tags.map(([word, how]) => h("span", { class: "tag " + how }, word))])
    const renewed = m.id === model.list.self && node ? (node.session.held ? `session ${ms(node.session.leftMs)} left` : "no session") : silent.has(m.id) ? `last seen ${ms(silent.get(m.id))} ago` : ""
    text(li.querySelector(".more"), [plural(owned.get(m.id) ?? 0, "shard"), p?.load ? `load ${p.load.toFixed(1)}` : "", version(m), renewed].filter(Boolean).join(" · "))
    text(li.querySelector(".memory"), used.has(m.id) ? memoryUse(used.get(m.id)) : "")
    const open = !p || p.cordon === "open", may = m.status === "up", focused = document.activeElement
    for (const b of li.querySelectorAll("button")) {
      const op = b.dataset.operation
      b.hidden = op === "uncordon" ? open : op === "cordon" ? !open : p?.cordon === "draining"
      b.disabled = !may
    }
    if (focused.hidden && li.contains(focused)) li.querySelector("button:not([hidden])").focus()
  }
}

// version describes the program that a member runs.
function version({ appVersion, build }) {
  return [/^\d/.test(appVersion) ? `v${appVersion}` : appVersion, build && `build\u00a0${build}`].filter(Boolean).join(" · ")
}

function memoryUse({ liveBytes, limitBytes, largest = [] }) {
  return [`memory ${bytes(liveBytes)}${limitBytes ? ` of ${bytes(limitBytes)}` : ""}`, ...largest.map((t) => `${t.type}\u00a0${bytes(t.bytes)}`)].join(" · ")
}

function member(m, steer, point) {
  const li = h("li", { class: "member", onpointerenter: () => point(m.id), onpointerleave: () => point(""), onfocusin: () => point(m.id), onfocusout: () => point("") },
    h("span", { class: "swatch", "aria-hidden": "true" }), h("p", { class: "name" }), h("p", { class: "more" }), h("p", { class: "memory" }))
  const button = (operation, label) => h("button", { type: "button", class: "plain small", "data-operation": operation, "aria-label": `${label} ${nodeName(m)}`, onclick: () => steer(li.steered, operation) }, label)
  li.append(h("div", { class: "steer" }, button("cordon", "Cordon"), button("drain", "Drain"), button("uncordon", "Uncordon")))
  return li
}

// node renders the node's own status.
export function node(n) {
  text($("node-note"), nodeName(n.node) === n.node.addr ? n.node.addr : `${nodeName(n.node)}, ${n.node.addr}`)
  const r = n.raft
  pairs("node-pairs", [
    ["Session", n.session.held ? ms(n.session.leftMs) + " left" : "none; commands are rejected", n.session.held ? `of ${ms(n.session.ttlMs)}` : ""],
    ["Raft", r.leads ? "leader" : r.votes ? "voter" : "non-voter", r.votes ? `term ${r.term}` : ""],
    r.votes && ["Log", `${count(r.applied)} applied`, r.last > r.applied ? `${count(r.last - r.applied)} pending` : "up to date"],
    r.votes && !r.leads && ["Last contact with leader", ms(r.leaderSilentMs) + " ago", ""],
    ["Requests", count(n.requests), "in flight"],
    n.sockets > 0 && ["Connections", count(n.sockets), "long-lived"],
    !n.ready && ["Not ready", n.reasons.join("; "), ""],
  ])
  const rows = n.types.map((t) => [t.type, count(t.shards), count(t.entities), bytes(t.bytes), count(t.buffered), count(t.parked), count(t.queued)])
  show($("types-table").tBodies[0], rows, () => rows.map(([type, ...figures]) => h("tr", {}, h("td", {}, breakable(type)), figures.map((f) => h("td", { class: "n" }, f)))))
}

function pairs(id, list) {
  keyed($(id), list.filter(Boolean), (p) => p[0], ([name]) => h("div", {}, h("dt", {}, name), h("dd", {}, h("span", {}), " ", h("small", {}))),
    (el, [, value, more]) => {
      text(el.querySelector("span"), value)
      text(el.querySelector("small"), more)
    })
}

export function journal(j, projections) {
  pairs("journal-pairs", j
    ? [
        ["Oldest write", j.writing ? ms(j.lagMs) : "none pending", j.writing ? plural(j.writing, "pending write") : ""],
        ["Appends", j.appends ? `${ms(j.meanMs)} mean` : "none", j.appends ? `${ms(j.maxMs)} max` : `in ${ms(j.windowMs)}`],
        ["Rate", `${count(Math.round((j.appends * 1000) / j.windowMs))}/s`, j.failed ? `${count(j.failed)} failed` : "none failed"],
        j.perCommit > 0 && ["Batch size", j.perCommit.toFixed(1), "appends per commit"],
      ]
    : [["Journal", "not measured", "this node has no journal, or no metrics"]])
  show($("projections"), projections.filter((p) => !p.reaction).map((p) => [`${p.name}/v${p.version}`, p.active === p.version, viewState(p), p.defect, p.slices.find((s) => s.stuck)?.stuck]), (list) =>
    list.length ? [h("h3", {}, "Views"), h("ul", { "aria-label": "Views" }, list.map(([name, active, state, defect, stuck]) =>
      h("li", {}, h("b", {}, name), ` ${active ? "active, " : ""}${state} `,
        defect && h("span", { class: "tag bad" }, "incomplete: " + defect), stuck && h("div", { class: "clamp", title: stuck }, h("span", { class: "tag bad" }, "stuck:"), " " + stuck))))] : null)
}

function viewState({ building, behind, more, lagMs }) {
  if (building) {
    const percent = building.total ? Math.min(99, Math.floor((100 * building.handled) / building.total)) : 0
    return `building, ${percent} %${building.remainingMs ? `, about ${ms(building.remainingMs)} left` : ""}`
  }
  return behind ? `${count(behind)}${more ? " or more" : ""} events behind, ${ms(lagMs)}` : "up to date"
}

export function hot(entities) {
  const most = Math.max(...entities.map((e) => e.perSecond), 1)
  show($("hot-list"), entities.map((e) => [e.type, e.id, e.shard, Number(e.perSecond.toPrecision(2)), Math.round(e.share * 100)]), (list) =>
    list.length ? list.map(([type, id, shard, rate, share]) =>
      h("li", {}, h("span", { class: "name" }, `${type}/`, h("b", {}, id)), h("span", { class: "quiet" }, `${rate}/s · ${share} % · shard ${shard}`),
        h("span", { class: "track", "aria-hidden": "true" }, h("i", { style: { width: (100 * rate) / most + "%" } })))) : h("li", { class: "none" }, "No entity hosted on this node stands out. One in 64 calls is sampled."))
}

export function moves(model, answer) {
  for (const m of answer.moves) for (const n of [m.from, m.to]) model.remember(n?.id, n?.addr)
  const longest = Math.max(...answer.moves.map((m) => m.totalMs), 1)
  const body = $("moves-table").tBodies[0], who = (n) => (n ? nodeName(n) : "–")
  if (!answer.moves.length) {
    show(body, "none", () => h("tr", {}, h("td", { colspan: "8", class: "none" }, "No shard has moved since this node started.")))
    return
  }
  if (body.querySelector(".none")) show(body, "", () => [])
  const ended = (m) => m.phase === "assigned"
  keyed(body, answer.moves.toSorted((a, b) => ended(a) - ended(b)), (m) => `${m.type}/${m.shard} ${m.asked ?? m.stopped}`,
    (m) => h("tr", {}, h("td", { class: "who" }, `${m.type}/${m.shard}`), h("td", { class: "n" }), h("td", { class: "who" }), h("td", { class: "who" }), h("td", { class: "timeline" }), h("td", { class: "n" }), h("td", { class: "n" }), h("td", { class: "why" })),
    (tr, m) => {
      const [, at, from, to, phases, took, waited, why] = tr.cells, open = !ended(m)
      tr.className = open ? "open" : ""
      show(from, [m.from, model.colour(m.from.id)], () => [swatch(model, m.from), who(m.from)])
      show(to, [m.to, model.colour(m.to?.id)], () => (m.to ? [swatch(model, m.to), who(m.to)] : "–"))
      text(why, m.reason)
      const parts = [["drain", m.drainMs, "draining"], ["gap", m.gapMs, "unassigned"], ["start", m.startMs, "starting"]]
      const left = m.left ? `; ${plural(m.left.entities, "entity", "entities")} stopped${m.left.cut ? ", interrupted" : ""}${m.left.abandoned ? `, ${m.left.abandoned} abandoned` : ""}` : ""
      const told = open ? m.phase : parts.filter((p) => p[1]).map(([, n, word]) => `${word} ${ms(n)}`).join(", ") + left
      show(phases, [told, m.totalMs, longest, open], () => open ? h("span", { class: "tag warn" }, m.phase) : h("div", { class: "phases", role: "img", "aria-label": told || "immediate", title: told, style: { width: Math.max(6, (100 * m.totalMs) / longest) + "%" } },
        parts.filter((p) => p[1]).map(([name, n]) => h("i", { class: name, style: { "flex-grow": String(n) } }))))
      text(took, open ? "" : ms(m.totalMs))
      text(waited, m.waited ? `${plural(m.waited.calls, "call")}, ${ms(m.waited.ms)}` : "")
      text(at, clock(m.asked ?? m.stopped ?? m.assigned))
    })
}

const swatch = (model, n) => h("span", { class: "swatch", style: { background: model.colour(n.id) }, "aria-hidden": "true" })

// why renders the explanation of one shard.
export const why = (w) => [
  h("p", {}, h("span", { class: "tag " + (w.serving ? "lead" : "bad") }, w.serving ? "served" : "not served"), " ", w.why),
  w.since && h("p", { class: "quiet" }, `since ${clock(w.since)}, for ${w.atLeast ? "at least " : ""}${ms(w.forMs)}`),
  h("p", {}, "Next: " + w.next),
  w.deadline && h("p", { class: "quiet" }, "until " + clock(w.deadline) + " at the latest"),
  ...[...w.notes, ...w.local].map((line) => h("p", { class: "quiet" }, line)),
]
