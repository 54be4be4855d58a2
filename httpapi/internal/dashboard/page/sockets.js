// Messages, closes and rejections of sockets by route, computed from the node's cumulative counters.
import { $, h, show, text, count, ms, breakable } from "./dom.js"

const windowMs = 60_000
const closeCodes = { 1000: "normal", 1001: "going away", 1002: "protocol error", 1005: "no code", 1006: "connection lost", 1007: "malformed", 1008: "policy", 1009: "too large", 1011: "server error", 1012: "restart", 1013: "try later" }
const closeName = (code) => (closeCodes[code] ? `${code} ${closeCodes[code]}` : code >= 4400 && code < 4600 ? `${code} status ${code - 4000}` : code)
const failures = new Set(["failed", "unavailable", "1011", "1013"])
let samples = [] // responses of /cluster/node, oldest first

// take adds a response of /cluster/node and redraws the panel, which is hidden on a node without sockets.
export function take(node) {
  samples = samples.filter((s) => s.node.id === node.node.id && s.upMs < node.upMs && node.upMs - s.upMs <= windowMs)
  const first = samples[0] ?? { upMs: 0 } // without an earlier sample, use the totals since startup
  samples.push(node)
  const span = Math.max(node.upMs - first.upMs, 1), routes = node.socketRoutes ?? []
  $("sockets-panel").hidden = !routes.length && !node.sockets
  const open = count(node.sockets) + (node.socketCapacity ? ` of about ${count(node.socketCapacity)}` : "")
  text($("sockets-note"), `${open} open on this node; activity in the last ${ms(Math.max(span, 1000))}`)
  const rows = routes.map((r) => figures(r, first.socketRoutes?.find((f) => f.route === r.route), span))
  const list = (items) => (items.length ? items.map(({ label, bad }) => h("div", { class: bad && "bad" }, label)) : "–")
  const title = (i) => $("sockets-table").tHead.rows[0].cells[i + 1].textContent
  show($("sockets-table").tBodies[0], rows, () => rows.map(({ route, cells }) =>
    h("tr", {}, h("th", { scope: "row" }, breakable(route)), cells.map((cell, i) => h("td", { class: i < 2 && "n", "data-title": title(i) }, i < 2 ? cell : list(cell))))))
}

function figures(now, before, span) {
  const delta = (name) => Object.entries(now[name]).map(([key, n]) => [key, n - (before?.[name][key] ?? 0)]).filter(([, n]) => n > 0)
  const list = (counts, name = String) => counts.map(([key, n]) => ({ label: `${name(key)}: ${count(n)}`, bad: failures.has(key) }))
  // Rejections are totals, because they are rare and may have happened before the page was opened.
  const recent = new Map(delta("rejections")), rejections = Object.entries(now.rejections).map(([key, n]) => ({ label: `${key}: ${count(n)}`, bad: recent.has(key) }))
  const outcomes = delta("messages"), messages = outcomes.reduce((sum, [, n]) => sum + n, 0)
  const rate = (messages * 1000) / span, mean = (now.busyMs - (before?.busyMs ?? 0)) / messages
  return {
    route: now.route || "custom handlers",
    cells: [
      !now.route ? "not counted" : messages && rate < 0.1 ? "<0.1" : count(Number(rate.toFixed(rate < 10 ? 1 : 0))), !messages ? "–" : ms(mean),
      list(outcomes.filter(([outcome]) => outcome !== "ok")), list(delta("closes"), closeName), rejections,
    ],
  }
}
