// Current and recent problems, with their remedies.
import { $, h, show, text, say, ms, clock, date, count, plural, withCode } from "./dom.js"
import { nodeName } from "./model.js"

const shownPast = 4
const words = { outage: "Outage", partial: "Partial outage", risk: "At risk", ok: "Healthy" }
let last = null // the latest report

// take stores a response of /cluster/problems.
export function take(report) {
  const before = last && new Set(last.problems.map((p) => p.kind + p.about))
  for (const p of report.problems) if (before && !before.has(p.kind + p.about)) say(p.what)
  last = report
}

// render shows the latest report. The report is polled and omits short interruptions, so the members and shards
// override a level that contradicts them.
export function render(model) {
  if (!last) return
  const { level, problems, silent } = last, gap = interruption(model)
  const listed = problems.length && plural(problems.length, "problem") + (silent.length ? `; no response from ${silent.join(", ")}` : "")
  if (!gap) return draw(level, words[level], listed || `Nodes: ${model.members.filter((m) => m.status === "up").length}.`)

  const order = Object.keys(words), worst = order.indexOf(gap.level) < order.indexOf(level) ? gap : { level }
  draw(worst.level, worst.word ?? words[worst.level], listed ? `${listed}. ${gap.text}` : gap.text)
}

// interruption describes the shards that are not being served, or returns null.
function interruption(model) {
  const { shards, unassigned } = model.totals(), up = model.members.filter((m) => m.status === "up")
  if (!unassigned) return up.length || !model.members.length ? null : { level: "risk", text: "No member is up." }

  const text = `${count(unassigned)} of ${plural(shards, "shard")} ${unassigned === 1 ? "has" : "have"} no owner.`
  const stranded = [...model.types.values()].some(({ rows }) => rows.some((r) => r.state === "unassigned" && !r.to))
  if (!stranded) return { level: "risk", word: "Reassigning shards", text }

  const closed = up.filter((m) => model.cordon(m.id) !== "open")
  const remedy = closed.length && closed.length === up.length
    ? ` Every remaining node is cordoned or drained (${closed.map(nodeName).join(", ")}). Uncordon one under Members.` : ""
  return { level: unassigned === shards ? "outage" : "partial", text: text + remedy }
}

// lost shows that the node has stopped responding. It keeps the latest report, and links to other nodes.
export function lost(self, since) {
  const stopped = last?.problems.some((p) => p.kind === "no-majority")
  draw("outage", "No response", `${self} has not responded since ${clock(since)}. ${stopped ? "It lost the majority, so it will stop and be replaced. " : ""}`)
  const others = last?.others ?? []
  if (others.length) $("wrong-summary").append("Try ", ...others.flatMap((o, i) => [i ? ", " : "", h("a", { href: `${location.protocol}//${o.management}/` }, o.name)]))
}

// memory returns the memory use of the nodes that have reported it.
export const memory = () => last?.memory ?? []

// died returns the crashed nodes that have not been replaced.
export const died = () => (last?.problems ?? []).filter((p) => p.kind === "node-gone")

function draw(level, word, summary) {
  const problems = last?.problems ?? [], past = last?.past ?? []
  if ($("wrong").dataset.level !== level) $("wrong").dataset.level = level
  text($("wrong-level"), word)
  text($("wrong-summary"), summary)
  show($("wrong-list"), problems, () => problems.map((p) => h("li", { class: p.level },
    h("p", { class: "what" }, h("b", {}, p.what), h("time", { datetime: p.since }, `since ${clock(p.since)} UTC`)),
    p.cause && h("p", { class: "cause" }, p.cause),
    h("dl", {}, row("Impact", withCode(p.callers)), row("Recovery", p.next), row("Action", /^holdfast /.test(p.do) ? h("code", {}, p.do) : p.do)))))
  $("wrong-past").hidden = !past.length
  show($("wrong-recent"), past.slice(0, shownPast), (list) => list.map(line))
  const old = past.slice(shownPast)
  $("wrong-more").hidden = !old.length
  text($("wrong-count"), plural(old.length, "earlier problem"))
  show($("wrong-old"), old, () => old.map(line))
}

const row = (name, value) => h("div", {}, h("dt", {}, name), h("dd", {}, value))
const line = (p) => h("li", {}, h("time", { datetime: p.since }, day(p.since) + clock(p.since)), h("span", { class: "long" }, p.ended ? ms(Date.parse(p.ended) - Date.parse(p.since)) : "?"),
  h("span", {}, p.ended && "Resolved: ", p.what, p.outcome && h("span", { class: "quiet" }, `; ${p.outcome}`)))
const day = (at) => (date(at) === date(Date.now()) ? "" : date(at) + " ")
