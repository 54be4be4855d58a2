// Workflow counts by stage, a list of workflows, and the timeline of one of them.
import { $, h, show, hide, keyed, text, count, plural, ms, stamp, arrived } from "./dom.js"
import { get, offered } from "./api.js"

const often = 5_000, shown = 50
const stages = ["running", "waiting", "retrying", "blocked", "failed"]
const how = { running: "lead", retrying: "warn", blocked: "bad", failed: "bad", cancelled: "warn" }
let open = null, chosen = "" // the workflow whose steps are shown, and the stage that the user selected
const after = [] // cursors of the pages after the first
let types = []

// workflowTypes returns the names of the cluster's workflow types.
export const workflowTypes = () => types

export const tag = (stage) => h("span", { class: "tag " + (how[stage] ?? "") }, stage || "unknown")
export const path = (w) => `workflows/${encodeURIComponent(w.type)}/${encodeURIComponent(w.id)}`

async function look(switched = false) {
  if (document.hidden || document.documentElement.dataset.link !== "live") return
  const stage = chosen || $("workflows-stage").value
  const query = new URLSearchParams({ stage, limit: shown, ...(after.length && { after: after.at(-1) }) })
  const page = await offered("workflows?" + query)
  $("workflows-panel").hidden = !page?.types?.length
  if ($("workflows-panel").hidden) return
  types = page.types.map((t) => t.type)
  for (const t of page.types) t.failed ??= 0
  // Nodes count and list at different moments. If the list is complete, it determines the count.
  if (!after.length && !page.next && !page.redacted) for (const t of page.types) t[stage] = page.workflows.filter((w) => w.type === t.type).length
  const total = Object.fromEntries(stages.map((s) => [s, page.types.reduce((n, t) => n + t[s], 0)]))
  text($("workflows-note"), [...stages.filter((s) => total[s]).map((s) => `${count(total[s])} ${s}`), page.silent && `${plural(page.silent, "node")} did not respond`].filter(Boolean).join(", ") || "none in progress")
  keyed($("workflows-types").tBodies[0], page.types, (t) => t.type, typeRow, ({ cells }, t) => stages.forEach((s, i) => {
    cells[i + 1].className = how[s] === "bad" && t[s] ? "n bad" : "n"
    text(cells[i + 1], count(t[s]))
  }))
  const wanted = total.blocked ? "blocked" : total.retrying ? "retrying" : "running"
  if (!chosen && !switched && stage !== wanted) { // workflows that need attention are shown first
    $("workflows-stage").value = wanted
    after.length = 0
    return look(true)
  }
  list(page, stage)
  if (open) await steps()
}

// typeRow has a button that lists all stored workflows of a type in the entity search.
function typeRow({ type }) {
  const search = () => {
    $("entity-type").value = type
    $("entity-id").value = ""
    $("entity-id").focus()
    $("entity-form").requestSubmit()
  }
  const label = `List all workflows of type ${type}`
  const button = h("button", { type: "button", class: "plain small", "aria-label": label, onclick: search }, type)
  return h("tr", {}, h("td", {}, button), stages.map(() => h("td")))
}

function list(page, stage) {
  const none = () => h("tr", {}, h("td", { colspan: "4", class: "none" }))
  const row = ({ type, id }) => h("tr", {}, h("td", {}, h("button", { type: "button", class: "plain small", onclick: () => pick({ type, id }) }, `${type}/${id}`)), h("td"), h("td", { class: "n" }), h("td", { class: "why" }))
  // The buttons stay, so that a click is not lost when a row changes meanwhile.
  keyed($("workflows-list").tBodies[0], page.workflows.length && !page.redacted ? page.workflows : [null], (w) => w && `${w.type}/${w.id}`, (w) => (w ? row(w) : none()), ({ cells }, w) => {
    if (!w && page.workflows.length) return text(cells[0], "The IDs of workflows require the management token.")
    if (!w && (after.length || page.next)) return text(cells[0], "No workflows on this page.")
    if (!w) return text(cells[0], `No workflows are ${stage}. Select a type above to list finished ones too.`)
    show(cells[1], w.stage, tag)
    text(cells[2], ms(Math.round((Date.now() - Date.parse(w.began)) / 1000) * 1000))
    text(cells[3], w.why ?? "")
  })
  hide($("workflows-first"), !after.length, $("workflows"))
  hide($("workflows-next"), !page.next, $("workflows"))
  $("workflows-next").dataset.after = page.next
}

async function pick(workflow) {
  open = workflow
  await steps()
  $("workflow").scrollIntoView({ block: "nearest" })
}

async function steps() {
  const mine = open
  let w
  try {
    w = await get(path(mine))
  } catch (e) {
    w = { problem: e.message }
  }
  if (mine !== open) return
  $("workflow").hidden = false
  text($("workflow-title"), `${mine.type}/${mine.id}`)
  show($("workflow-body"), [w, !w.ended && Math.round(Date.now() / 1000)], () => (w.problem ? h("p", {}, w.problem) : timeline(w)))
}

// timeline has a bar for each step, from its beginning to its end.
export function timeline(w) {
  const began = Date.parse(w.began), end = w.ended ? Date.parse(w.ended) : Date.now(), whole = Math.max(end - began, 1)
  return [
    h("p", {}, tag(w.stage), " ", w.why),
    h("p", { class: "quiet" }, [`started ${stamp(w.began)}`, w.ended ? `finished after ${ms(end - began)}` : `${ms(end - began)} ago`, w.rounds && `restarted ${plural(w.rounds, "time")}`, w.cancelled && `canceled${w.reason ? `: ${w.reason}` : ""}`, w.signals && `signals not received: ${w.signals.join(", ")}`].filter(Boolean).join(" · ")),
    w.notUndone && h("p", {}, h("span", { class: "tag bad" }, "not compensated"), " ", w.notUndone.join(", ")),
    w.stage === "blocked" && h("p", { class: "quiet" }, "After fixing the cause, run ", h("span", { class: "mono" }, w.retryCommand)),
    w.count > (w.steps ?? []).length && h("p", { class: "quiet" }, `the last ${count(w.steps.length)} of ${count(w.count)} steps`),
    h("ol", { class: "steps", "aria-label": "Steps" }, (w.steps ?? []).map((s) => {
      const from = Date.parse(s.began), to = s.ended ? Date.parse(s.ended) : end, width = Math.max((100 * (to - from)) / whole, 0.5)
      const took = s.ended ? ms(to - from) : w.stage === "blocked" ? "unfinished" : s.attempts ? `failed ${plural(s.attempts, "time")}` : "in progress"
      return h("li", { class: s.error || (!s.ended && w.stage === "blocked") ? "failed" : s.ended ? "" : "open" },
        h("span", { class: "name", style: { "padding-left": 10 * (s.place.split("/").length - 1) + "px" } }, s.name),
        h("span", { class: "track", "aria-hidden": "true" }, h("i", { style: { "margin-left": Math.min((100 * (from - began)) / whole, 99.5) + "%", width: width + "%" } })),
        h("span", { class: "took" }, took, s.ended && s.runs > 1 ? `, ${count(s.runs)} runs` : ""), s.error && h("span", { class: "why" }, s.error))
    })),
  ]
}

let due = 0
async function again() {
  clearTimeout(due)
  try {
    await look()
  } catch (e) {
    if (e.status === undefined) throw e // a bug in the page; the banner reports failed requests
  } finally {
    if (document.documentElement.dataset.link === "live") arrived("workflows")
    due = setTimeout(again, often)
  }
}

$("workflows-stage").addEventListener("change", () => {
  chosen = $("workflows-stage").value
  after.length = 0
  again()
})
$("workflows-next").addEventListener("click", () => {
  after.push($("workflows-next").dataset.after)
  again()
})
$("workflows-first").addEventListener("click", () => {
  after.length = 0
  again()
})
$("workflow-close").addEventListener("click", () => {
  open = null
  $("workflow").hidden = true
  $("workflows").focus()
})
document.addEventListener("visibilitychange", () => !document.hidden && again())
new MutationObserver(again).observe(document.documentElement, { attributeFilter: ["data-link"] }) // the connection has changed
again()
