// The entity search, and the state and live history of one entity.
import { $, h, show, hide, text, count, plural, clock } from "./dom.js"
import { contents, get, token, keepToken } from "./api.js"
import { enter } from "./orders.js"
import { path, tag, timeline, workflowTypes } from "./workflows.js"

const pollMs = 2_000, idsPerPage = 24, eventsPerPage = 20, searchLimit = 200, searchPages = 25
const kinds = { "event-sourced": "Event-sourced", "durable-state": "Durable state", workflow: "Workflow", "in-memory": "In memory" }

let listing = null // the current search: {type, prefix, next}
let selected = null // the open entity: {type, id, revision, end, at, past, related}; end and at are null while the history is live
let enabled = true, timer = 0, refreshes = 0, onTokenChange = () => {}, model = null

// offer updates the form from a response of /cluster/node.
export function offer(node) {
  const types = node.types.map((t) => t.type).filter((name) => !name.startsWith("projection/"))
  show($("entity-type"), types, () => types.map((name) => h("option", { value: name }, name)))
  enabled = node.orders
  $("entity-search").disabled = !enabled || !types.length
  hint()
}

// tokenChanged removes all entity contents from the page if there is no token.
export function tokenChanged() {
  hint()
  if (token()) return
  clearList()
  close()
}

function hint() {
  text($("entities-note"), !enabled ? "unavailable, because this node has no management token" : token() ? "" : "requires the token")
}

function clearList() {
  listing = null
  $("entity-ids").replaceChildren()
  $("entity-next").hidden = true
  text($("entity-found"), "")
  text($("entity-error"), "")
}

function close() {
  selected = null
  clearTimeout(timer)
  $("entity").hidden = true
  text($("entity-title"), "")
  clearContents()
}

function clearContents() {
  for (const id of ["entity-related", "entity-facts", "entity-workflow", "entity-state", "entity-reminders", "entity-events"]) show($(id), null, () => [])
  text($("entity-search-note"), "")
  $("entity-body").hidden = true
  text($("entity-problem"), "")
}

// report shows the error of a request. A token that the node rejects is discarded.
function report(e, el) {
  if (e.status === undefined) throw e // a bug in the page
  if (e.status !== 401) return text(el, e.message)
  keepToken("")
  onTokenChange()
  text($("entity-error"), "The node does not accept this token.")
}

// search lists the IDs that start with the input, and opens the entity with exactly that ID.
async function search() {
  if (!token()) return enter(search)
  clearList()
  close()
  const mine = (listing = { type: $("entity-type").value, prefix: $("entity-id").value, next: "" })
  try {
    let page = await list(mine)
    if (mine !== listing || !mine.prefix) return
    let exact = await includes(page, mine.type, mine.prefix)
    if (!exact && !page.ids.length && (await complete(mine))) {
      page = await list(mine)
      exact = await includes(page, mine.type, mine.prefix)
    }
    if (exact && mine === listing) open(mine.type, mine.prefix)
  } catch (e) {
    if (mine !== listing) return
    if (!mine.prefix || e.code !== "not-stored") report(e, $("entity-error"))
    if (mine.prefix && token()) open(mine.type, mine.prefix) // a lookup by ID may work although listing does not
  }
}

// includes reports whether an entity exists, given the first page of IDs that start with its ID. A scan may not have
// reached the ID yet, so it is then looked up directly.
async function includes(page, type, id) {
  return page.ids.includes(id) || (page.scanned && contents("cluster/entity", { type, id }).then(() => true, (e) => e.status !== 404))
}

const firstMatch = (type, prefix) => contents("cluster/entities", { type, prefix, limit: 1 })

// gather reads the pages of a filtered listing until enough(ids) is true. complete is false if it has stopped early.
async function gather(query, enough) {
  const ids = []
  for (let after = "", pages = 0; pages < searchPages; pages++) {
    const page = await contents("cluster/entities", { ...query, after, limit: searchLimit })
    ids.push(...page.ids)
    after = page.next
    if (!after || enough(ids)) return { ids, complete: !after }
  }
  return { ids, complete: false }
}

// complete retries a search that found nothing, without surrounding spaces and in all tenants. If that finds exactly one
// ID, it updates the search and returns true. It never chooses between tenants, but lists their IDs.
async function complete(mine) {
  const { type } = mine, typed = mine.prefix.trim()
  if (!typed) return false
  const trimmed = typed !== mine.prefix && (await firstMatch(type, typed)).ids.length > 0
  const { ids, complete } = trimmed ? { ids: [typed], complete: true } : await gather({ type, id: typed }, (found) => found.length >= idsPerPage)
  const [example] = ids.length ? [] : (await firstMatch(type, "")).ids
  if (mine !== listing) return false
  if (ids.length === 1 && complete) {
    $("entity-id").value = mine.prefix = ids[0]
    mine.next = ""
    return true
  }
  drawIds(type, ids)
  if (ids.length) text($("entity-found"), `These tenants have the ID “${typed}”.`)
  if (!complete) $("entity-found").append(" Not all tenants were searched, so enter the full ID if yours is missing.")
  if (example) $("entity-found").append(` IDs of this type look like “${example}”.`)
  return false
}

function drawIds(type, ids) {
  $("entity-ids").replaceChildren(...ids.map((id) => h("li", {}, h("button", { type: "button", class: "plain small", "aria-label": `Show ${type} ${id}`, onclick: () => open(type, id) }, id))))
}

async function list(mine) {
  const { type, prefix, next: after } = mine
  const page = await contents("cluster/entities", { type, prefix, after, limit: idsPerPage })
  if (mine !== listing) return page
  mine.next = page.next
  drawIds(type, page.ids)
  hide($("entity-next"), !page.next, $("entity-ids").querySelector("button") ?? $("entity-id"))
  text($("entity-found"), page.next && page.scanned ? "This store has no index of IDs, so each page covers only a part of it."
    : page.ids.length ? "" : page.next || after ? "No entities on this page." : prefix ? `No ID of type ${type} starts with “${prefix}”.` : `There are no entities of type ${type}.`)
  return page
}

async function open(type, id) {
  close()
  const mine = (selected = { type, id, revision: 0, end: null, at: null, past: null })
  $("entity-at").value = ""
  text($("entity-title"), `${type} ${id}`)
  $("entity").hidden = false
  await refresh()
  if (mine === selected) $("entity").scrollIntoView({ block: "nearest" })
}

// readRelated returns the workflows that have the entity's ID. An entity that has delegated its work to a workflow does
// not show the outcome itself. A workflow whose owner does not respond is omitted.
async function readRelated(mine) {
  const { id } = mine
  const find = async (type) => type !== mine.type && (await includes(await firstMatch(type, id), type, id)) && type
  mine.related ??= (await Promise.all(workflowTypes().map((type) => find(type).catch(() => false)))).filter(Boolean)
  return (await Promise.all(mine.related.map((type) => get(path({ type, id })).catch(() => null)))).filter(Boolean)
}

function drawRelated(id, related) {
  const follow = (type) => {
    $("entity-close").focus() // the button is about to be removed
    open(type, id)
  }
  show($("entity-related"), related.map((w) => [w.type, w.stage]), () => related.map(({ type, stage }) =>
    h("p", {}, "The workflow ", h("b", {}, type), " has the same ID, and is ", tag(stage), " ",
      h("button", { type: "button", class: "plain small", onclick: () => follow(type) }, `Show ${type}`))))
}

// refresh reads the open entity, and schedules the next read.
async function refresh() {
  clearTimeout(timer)
  const mine = selected, turn = ++refreshes, current = () => mine === selected && turn === refreshes
  if (!mine) return
  try {
    if (document.hidden) return
    const entity = await contents("cluster/entity", { type: mine.type, id: mine.id })
    if (!current()) return
    const finished = await readFinished(entity)
    if (!current()) return
    if (mine.at && mine.past?.revision !== entity.revision) { // a change may have erased the past
      const past = await contents("cluster/entity/history", { type: mine.type, id: mine.id, until: mine.at, state: true, newest: true, limit: 1 })
      if (!current()) return
      mine.past = { state: past.state, revision: entity.revision }
      mine.end = past.events[0]?.seq ?? past.deleted
    }
    drawState(entity, mine.past?.state)
    drawFinished(finished, entity.state.json)
    mine.revision = entity.revision
    // The whole page is read every time, because a rejection does not change the revision, and an erasure changes old events.
    if (!finished && !$("entity-history").hidden) {
      const end = mine.end ?? entity.revision, page = await readEvents(mine, end)
      if (!current()) return
      drawEvents(page, end)
    }
    text($("entity-problem"), "")

    const related = await readRelated(mine)
    if (current()) drawRelated(mine.id, related)
  } catch (e) {
    if (!current()) return
    if (e.status === 404) clearContents()
    report(e, $("entity-problem"))
  } finally {
    if (current()) timer = setTimeout(refresh, pollMs)
  }
}

// readFinished returns the status of a finished workflow, or null. The status comes from the workflow's owner. If that
// does not respond, the page shows the stored records instead.
async function readFinished(entity) {
  if (entity.kind !== "workflow" || !(entity.state.json?.end || entity.state.preview)) return null
  const status = await get(path(entity)).catch(() => null)
  return status?.ended ? status : null
}

// drawFinished replaces the records of a finished workflow with its steps, its input and its result.
function drawFinished(status, history) {
  $("entity-records").hidden = Boolean(status)
  const values = [["Input", history?.begun?.in?.j], ["Result", history?.end?.j]].filter(([, json]) => json !== undefined)
  show($("entity-workflow"), status && [status, values], () => status && [
    ...timeline(status),
    ...values.flatMap(([name, json]) => [h("h4", {}, name), ...value({ json }, 2, { tabindex: "0", role: "region", "aria-label": `${name} as JSON` })]),
  ])
}

// readEvents reads the page that ends with the event end. Large events need multiple requests.
async function readEvents({ type, id, at }, end) {
  const start = Math.max(end - eventsPerPage, 0), out = { events: [], rejections: [], deleted: 0, start }
  for (let after = start, more = true; more; ) {
    const page = await contents("cluster/entity/history", { type, id, after, limit: Math.max(end - after, 1), ...(at && { until: at }) })
    out.events.push(...page.events.filter((e) => e.seq <= end))
    out.rejections.push(...page.rejections.filter((r) => r.after <= end))
    out.deleted = Math.max(out.deleted, page.deleted)
    out.incomplete ||= page.incomplete
    after = page.events.at(-1)?.seq ?? end
    more = page.more && after < end
  }
  return out
}

// isStepKey reports whether a key has the form of those that workflows derive.
const isStepKey = (key) => /^keep30d-¶?[0-9a-f]{32}(\/|$)/.test(key)

// findWorkflow opens the workflow that has sent a command. Nothing refers from a key to its workflow, so this is a search.
// It starts with the IDs that resemble the entity's.
async function findWorkflow(key) {
  const mine = selected, note = $("entity-search-note")
  let complete = true
  text(note, "Searching the workflows…")
  try {
    for (const prefix of new Set([mine.id, mine.id.slice(0, mine.id.indexOf("/") + 1), ""])) {
      for (const type of workflowTypes()) {
        const found = await gather({ type, prefix, sent: key }, (ids) => ids.length > 0 || mine !== selected)
        if (mine !== selected) return
        complete &&= found.complete
        if (!found.ids.length) continue
        $("entity-close").focus() // the button is about to be removed
        return open(type, found.ids[0])
      }
    }
    text(note, complete ? "No stored workflow has sent this command."
      : `There are too many workflows. Search all of them with: holdfast entity list TYPE --sent '${key}'`)
  } catch (e) {
    if (mine === selected) report(e, note)
  }
}

const keyLine = (key) => key && h("p", { class: "quiet key" }, `key ${key} `, isStepKey(key) && workflowTypes().length > 0 &&
  h("button", { type: "button", class: "plain small", onclick: () => findWorkflow(key) }, "Show workflow"))

function drawState(e, past) {
  $("entity-body").hidden = false
  $("entity-history").hidden = e.kind === "in-memory" || e.kind === "durable-state"
  const facts = [["Kind", kinds[e.kind] ?? e.kind], e.revision && ["Revision", count(e.revision)], ["Owner", e.owner ? model.name(e.owner) : "none"], ["Shard", String(e.shard)]].filter(Boolean)
  show($("entity-facts"), facts, () => facts.map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value))))
  text($("entity-state-time"), past ? "at " + stamp(selected.at) : "")
  show($("entity-state"), past ?? e.state, () => value(past ?? e.state, 2, { tabindex: "0", role: "region", "aria-label": "State as JSON" }))
  const more = e.reminderCount - e.reminders.length
  show($("entity-reminders"), [e.reminders, more], () => e.reminders.length && [
    h("h4", {}, "Pending reminders"),
    h("ul", {}, e.reminders.map((r) => h("li", {}, h("span", {}, h("b", {}, r.name), r.key ? " " + r.key : ""), h("span", { class: "quiet" }, stamp(r.due)))),
      more > 0 && h("li", { class: "quiet" }, `and ${plural(more, "more reminder")}`)),
  ])
}

function drawEvents({ events, rejections, deleted, incomplete, start }, end) {
  text($("entity-live"), selected.end === null ? "live, newest first" : end ? `events ${count(start + 1)} to ${count(end)}` : "no events yet")
  hide($("entity-older"), start <= deleted, $("entity-events"))
  hide($("entity-newest"), selected.end === null, $("entity-events"))
  const line = (at, ...title) => h("p", {}, h("span", {}, ...title), h("time", { class: "quiet", datetime: at }, stamp(at)))
  const drawEvent = (e) => h("li", {}, line(e.time, h("span", { class: "quiet" }, `#${e.seq} `), h("b", {}, e.name), e.version > 1 ? ` v${e.version}` : ""),
    value(e.data, 0), keyLine(e.key))
  const drawRejection = (r) => h("li", { class: "rejected" }, line(r.time, "Rejected: ", h("b", {}, r.code),
    r.method ? ` in ${r.method}` : "", r.by ? ` by ${r.by}` : ""),
    r.text && r.text !== r.code && h("pre", { class: "mono" }, r.text), keyLine(r.key))

  // The sort is stable, so rejections follow the event whose number they have.
  const entries = [...events, ...rejections].sort((a, b) => (a.seq ?? a.after) - (b.seq ?? b.after))
  show($("entity-events"), [entries, deleted, incomplete, workflowTypes()], () => [
    ...entries.toReversed().map((e) => (e.seq ? drawEvent(e) : drawRejection(e))),
    incomplete && h("li", { class: "quiet" }, "Some keys and rejections are missing."),
    deleted > 0 && h("li", { class: "quiet" }, `Events up to #${deleted} are no longer stored.`),
  ])
}

// value renders a state or an event as text.
const value = (v, indent, props = {}) => [
  ("json" in v || v.preview) && h("pre", { class: "mono", ...props }, v.preview ? v.preview + "…" : JSON.stringify(v.json, null, indent)),
  v.note && h("p", { class: "hint" }, "Note: " + v.note),
].filter(Boolean)

const stamp = (at) => (Number.isNaN(Date.parse(at)) ? at : `${new Date(at).toLocaleDateString("en-GB", { dateStyle: "medium" })} ${clock(at)}`)

// prepare connects the controls. tokenChange is called after the panel has set or discarded the token.
export function prepare(cluster, tokenChange) {
  model = cluster
  onTokenChange = tokenChange
  $("entity-form").addEventListener("submit", (e) => {
    e.preventDefault()
    search()
  })
  $("entity-next").addEventListener("click", () => list(listing).catch((e) => report(e, $("entity-error"))))
  $("entity-close").addEventListener("click", () => {
    close()
    $("entity-id").focus()
  })
  $("entity-older").addEventListener("click", () => {
    selected.end = Math.max((selected.end ?? selected.revision) - eventsPerPage, 1)
    refresh()
  })
  $("entity-newest").addEventListener("click", () => {
    Object.assign(selected, { end: null, at: null, past: null })
    $("entity-at").value = ""
    refresh()
  })
  $("entity-at").addEventListener("change", (e) => {
    const at = new Date(e.target.value)
    Object.assign(selected, { end: null, at: Number.isNaN(at.getTime()) ? null : at.toISOString(), past: null })
    refresh()
  })
}
