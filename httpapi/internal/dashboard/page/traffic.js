// Traffic, errors and latency by entity type, computed from the node's cumulative counters.
import { $, h, show, text, count, ms, breakable } from "./dom.js"

const windowMs = 60_000
let samples = [] // responses of /cluster/node, oldest first

// take adds a response of /cluster/node and redraws the table.
export function take(node) {
  samples = samples.filter((s) => s.node.id === node.node.id && s.upMs < node.upMs && node.upMs - s.upMs <= windowMs)
  const first = samples[0] ?? { upMs: 0, types: [] } // without an earlier sample, use the totals since startup
  samples.push(node)
  const span = Math.max(node.upMs - first.upMs, 1)
  text($("traffic-note"), `calls made on this node in the last ${ms(Math.max(span, 1000))}`)
  const rows = node.types.filter((t) => t.asks || !/^(projection|schedule)\//.test(t.type)).map((t) => figures(t, first.types.find((f) => f.type === t.type), span))
  show($("traffic-table").tBodies[0], rows, () => rows.map(({ type, cells, failing }) =>
    h("tr", {}, h("th", { scope: "row" }, breakable(type)), cells.map((cell, i) => h("td", { class: i === 1 && failing ? "n bad" : "n" }, cell)))))
}

function figures(now, before, span) {
  const delta = (name) => Math.max((now[name] ?? 0) - (before?.[name] ?? 0), 0)
  const calls = delta("asks"), rejected = delta("rejected"), errors = Math.max(delta("failed") - rejected, 0)
  const buckets = (now.latency ?? []).map((b, i) => ({ upToMs: b.upToMs, count: b.count - (before?.latency?.[i].count ?? 0) }))
  const share = (n) => (!calls ? "–" : n && n / calls < 0.001 ? "<0.1%" : `${Number(((100 * n) / calls).toFixed(1))}%`)
  const rate = (calls * 1000) / span
  return {
    type: now.type, failing: errors > 0,
    cells: [calls && rate < 0.1 ? "<0.1" : count(Number(rate.toFixed(rate < 10 ? 1 : 0))), share(errors), share(rejected), quantile(buckets, 0.5), quantile(buckets, 0.99)],
  }
}

// quantile returns the limit of the bucket that contains the quantile q.
function quantile(buckets, q) {
  let left = q * buckets.reduce((n, b) => n + b.count, 0)
  if (!left) return "–"
  const i = buckets.findIndex((b) => (left -= b.count) <= 0), limit = buckets[i].upToMs
  return limit ? `≤${limit < 1 ? limit + " ms" : ms(limit)}` : `>${ms(buckets[i - 1].upToMs)}`
}
