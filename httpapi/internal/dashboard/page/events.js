// Cluster events since the page was opened, newest first.
import { $, h, say, plural, clock } from "./dom.js"

const most = 50 // lines that are kept
const settle = 800 // milliseconds without a move before moves are summarized

// happened adds a line and announces it to screen readers.
export function happened(what) {
  $("events-none").hidden = true
  $("events-list").prepend(h("li", {}, h("span", {}, what), h("time", { datetime: new Date().toISOString() }, clock(Date.now()))))
  while ($("events-list").children.length > most) $("events-list").lastElementChild.remove()
  say(what)
}

// moved collects moves of shards, each as [from, to], because hundreds may arrive together.
const moves = new Map() // from -> {to: Set, count}
let due = 0
export function moved(model, list) {
  for (const [from, to] of list) {
    const m = moves.get(from) ?? moves.set(from, { to: new Set(), count: 0 }).get(from)
    m.to.add(to)
    m.count++
  }
  if (!list.length) return
  clearTimeout(due)
  due = setTimeout(() => {
    for (const [from, { to, count }] of moves) happened(`${plural(count, "shard")} moved from ${model.name(from)} to ${[...to].map((id) => model.name(id)).sort().join(" and ")}`)
    moves.clear()
  }, settle)
}
