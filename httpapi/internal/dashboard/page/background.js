// Reactions and schedules, with their last and next runs.
import { $, h, show, text, count, plural, ms, clock, arrived } from "./dom.js"
import { offered } from "./api.js"

const often = 15_000 // the status of a reaction takes about 200 reads of the store
const how = { failing: "bad", incomplete: "bad", rejected: "warn", skipped: "warn", running: "lead" }
const tag = (state) => h("span", { class: "tag " + (how[state] ?? "") }, state)
const quiet = (words) => h("div", { class: "quiet" }, words)
const name = (item, detail) => h("td", { class: "name" }, item.name, item.formerly && quiet("formerly " + item.formerly), quiet(detail))
const note = (columns, words) => h("tr", {}, h("td", { colspan: columns, class: "why" }, h("div", { class: "clamp", title: words }, words)))

// when shows a time in the browser's zone, and how far away it is.
function when(at) {
  if (!at) return "–"
  const away = Date.now() - Date.parse(at), span = ms(Math.max(Math.round(Math.abs(away) / 1000), 1) * 1000)
  const day = new Date(at).toLocaleDateString("en-GB", { day: "numeric", month: "short" })
  return [h("time", { datetime: at }, `${day} ${clock(at)}`), quiet(away < 0 ? `in ${span}` : `${span} ago`)]
}

function reactionRows(r) {
  const those = (state) => r.events.filter((e) => e.state === state)
  const [first] = those("failing"), omitted = ["rejected", "skipped"].filter((s) => those(s).length).map((s) => `${count(those(s).length)} ${s} recently`)
  return [
    h("tr", {}, name(r, "on " + r.entityType), h("td", {}, when(r.lastEvent)),
      h("td", { class: "n" }, count(r.behind) + (r.more ? "+" : ""), r.lagMs > 0 && quiet(ms(r.lagMs))),
      h("td", {}, tag(first ? "failing" : r.defect ? "incomplete" : r.behind ? "running" : "idle"), omitted.map(quiet))),
    first && note(4, `${first.seq ? `Event ${first.seq} of ${first.entity}` : "An event"} fails: ${first.cause}`),
    r.defect && note(4, `It ${r.defect}.`),
  ]
}

const scheduleRows = (s) => [
  h("tr", {}, name(s, `${s.expression} ${s.zone}`), h("td", {}, when(s.last?.due), s.last && tag(s.last.state)), h("td", {}, when(s.next)), h("td", {}, tag(s.current?.state ?? "idle"))),
  s.current?.failures && note(4, `Failed ${plural(s.current.failures, "time")}: ${s.current.cause}`),
]

async function look(kind, rows) {
  let items
  try {
    items = (await offered("cluster/" + kind))?.[kind] ?? []
  } catch (e) {
    if (e.status === undefined) throw e // a bug in the page
    return text($(kind + "-note"), "out of date: " + e.message)
  }
  $(kind + "-panel").hidden = !items.length
  text($(kind + "-note"), "")
  show($(kind + "-table").tBodies[0], [items, Date.now()], () => items.flatMap(rows))
}

let due = 0
async function again() {
  clearTimeout(due)
  due = setTimeout(again, often)
  if (document.hidden || document.documentElement.dataset.link !== "live") return
  await Promise.all([look("reactions", reactionRows), look("schedules", scheduleRows)]).finally(() => arrived("background"))
}

document.addEventListener("visibilitychange", again)
new MutationObserver(again).observe(document.documentElement, { attributeFilter: ["data-link"] }) // the connection has changed
again()
