// The entity search, and the state and live history of one entity.
import { $, h, show, hide, text, count, plural, stamp } from "./dom.js"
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
  if (selected) history.replaceState(null, "", location.pathname + location.search)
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

// search lists the IDs that start with the input, and the tenants that have it as an ID. It opens only an entity whose full
// ID was entered, so that it never chooses a tenant.
async function search() {
  if (!token()) return enter(search)
  clearList()
  close()
  const type = $("entity-type").value, typed = $("entity-id").value
  const mine = (listing = { type, prefix: typed, next: "" })
  try {
    const page = await readPage(mine)
    const exact = typed && (page.ids.includes(typed) || (await hasHistory(type, typed)))
    if (mine !== listing) return
    if (exact || !typed) {
      drawPage(mine, page, exact ? "" : `There are no entities of type ${type}.`)
      if (exact) open(type, typed)
    } else if (!page.ids.length && typed !== typed.trim()) {
      $("entity-id").value = typed.trim()
      await search()
    } else {
      await drawCandidates(mine, page)
    }
  } catch (e) {
    if (mine !== listing) return
    if (!typed || e.code !== "not-stored") report(e, $("entity-error"))
    if (typed && token()) open(type, typed) // a lookup by ID may work although listing does not
  }
}

// hasHistory finds the entities that a list can omit: those whose commands were all rejected, and those that a scan has not
// reached yet.
const hasHistory = (type, id) => contents("cluster/entity/history", { type, id, limit: 1 }).then(() => true, (e) => e.status !== 404)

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

// drawCandidates shows the result of a search for something that is not a full ID.
async function drawCandidates(mine, page) {
  const { type, prefix } = mine
  const { ids, complete } = await gather({ type, id: prefix }, (found) => found.length >= idsPerPage)
  const [example] = ids.length || page.ids.length ? [] : (await firstMatch(type, "")).ids
  if (mine !== listing) return

  drawPage(mine, { ...page, ids: [...new Set([...ids, ...page.ids])] }, `No ID of type ${type} starts with “${prefix}”.`)
  if (ids.length) text($("entity-found"), `Select the tenant whose “${prefix}” you mean, or enter the full ID.`)
  if (!complete && (ids.length || !page.ids.length)) $("entity-found").append(" Not all tenants were searched.")
  if (example) $("entity-found").append(` Enter the start of a full ID, such as “${example}”.`)
}

function drawIds(type, ids) {
  $("entity-ids").replaceChildren(...ids.map((id) => h("li", {}, h("button", { type: "button", class: "plain small", "aria-label": `Show ${type} ${id}`, onclick: () => open(type, id) }, id))))
}

const readPage = ({ type, prefix, next: after }) => contents("cluster/entities", { type, prefix, after, limit: idsPerPage })

// drawPage shows a page of a search, or the text none if there is nothing more.
function drawPage(mine, page, none) {
  if (mine !== listing) return
  mine.next = page.next
  drawIds(mine.type, page.ids)
  hide($("entity-next"), !page.next, $("entity-ids").querySelector("button") ?? $("entity-id"))
  text($("entity-found"), page.next && page.scanned ? "This store has no index of IDs, so each page covers only a part of it."
    : page.ids.length ? "" : page.next ? "No entities on this page." : none)
}

// openLink opens the entity that the address refers to, if any.
export function openLink() {
  const link = new URLSearchParams(location.hash.slice(1))
  if (!link.has("type") || !link.has("id")) return
  if (token()) open(link.get("type"), link.get("id"))
  else enter(openLink)
}

async function open(type, id) {
  close()
  const mine = (selected = { type, id, revision: 0, end: null, at: null, past: null })
  history.replaceState(null, "", "#" + new URLSearchParams({ type, id }))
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
  const find = async (type) => {
    const page = await firstMatch(type, id)
    return type !== mine.type && (page.ids.includes(id) || (page.scanned && (await hasHistory(type, id)))) && type
  }
  if (!workflowTypes().length) return [] // they may still be loading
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
    const workflow = await readWorkflow(entity)
    if (!current()) return
    if (mine.at && mine.past?.revision !== entity.revision) { // a change may have erased the past
      const past = await contents("cluster/entity/history", { type: mine.type, id: mine.id, until: mine.at, state: true, newest: true, limit: 1 })
      if (!current()) return
      mine.past = { state: past.state, seq: past.events[0]?.seq ?? past.deleted, revision: entity.revision }
      mine.end ??= mine.past.seq
    }
    drawState(mine.past ? { ...entity, state: mine.past.state, revision: mine.past.seq, reminders: [], reminderCount: 0 } : entity)
    drawWorkflow(workflow, entity.state.json)
    mine.revision = entity.revision
    // The whole page is read every time, because a rejection does not change the revision, and an erasure changes old events.
    if (!workflow && !$("entity-history").hidden) {
      const end = mine.end ?? entity.revision, page = await readEvents(mine, end)
      if (!current()) return
      drawEvents(page, end)
    }
    text($("entity-problem"), "")

    const related = await readRelated(mine)
    if (current()) drawRelated(mine.id, related)
  } catch (e) {
    const rejected = e.status === 404 && current() && (await readEvents(mine, 0).catch(() => null))
    if (!current()) return
    if (rejected) drawRejected(rejected)
    else if (e.status === 404) clearContents()
    report(e, $("entity-problem"))
  } finally {
    if (current()) timer = setTimeout(refresh, pollMs)
  }
}

// drawRejected shows the history of an entity that does not exist, because all its commands were rejected.
function drawRejected(page) {
  for (const id of ["entity-related", "entity-facts", "entity-workflow", "entity-reminders"]) show($(id), null, () => [])
  show($("entity-state"), "none", () => h("p", { class: "quiet" }, "None, because every command was rejected."))
  for (const id of ["entity-body", "entity-records", "entity-history"]) $(id).hidden = false
  drawEvents(page, 0)
}

// readWorkflow returns the status of a workflow, or null. The status comes from the workflow's owner. If that does not
// respond, the page shows the stored records instead.
const readWorkflow = (entity) => (entity.kind === "workflow" ? get(path(entity)).catch(() => null) : null)

// drawWorkflow replaces the records of a workflow with its steps, its input and its result.
function drawWorkflow(status, history) {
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

// findWorkflow opens the workflow that has sent a command. Any key can be a workflow's, and nothing refers from a key to its
// sender, so the node searches the workflows' histories. It starts with the IDs that resemble the entity's.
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

const keyLine = (key) => key && h("p", { class: "quiet key" }, `key ${key} `, workflowTypes().length > 0 &&
  h("button", { type: "button", class: "plain small", onclick: () => findWorkflow(key) }, "Find workflow"))

function drawState(e) {
  $("entity-body").hidden = false
  $("entity-history").hidden = e.kind === "in-memory" || e.kind === "durable-state"
  const facts = [["Kind", kinds[e.kind] ?? e.kind], e.revision && ["Revision", count(e.revision)], ["Owner", e.owner ? model.name(e.owner) : "none"], ["Shard", String(e.shard)]].filter(Boolean)
  show($("entity-facts"), facts, () => facts.map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value))))
  text($("entity-state-time"), selected.at ? "at " + stamp(selected.at) : "")
  show($("entity-state"), e.state, () => value(e.state, 2, { tabindex: "0", role: "region", "aria-label": "State as JSON" }))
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

// prepare connects the controls. tokenChange is called after the panel has set or discarded the token.
export function prepare(cluster, tokenChange) {
  model = cluster
  onTokenChange = tokenChange
  $("entity-form").addEventListener("submit", (e) => {
    e.preventDefault()
    search()
  })
  $("entity-next").addEventListener("click", () => {
    const mine = listing
    readPage(mine).then((page) => drawPage(mine, page, "No entities on this page."), (e) => report(e, $("entity-error")))
  })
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
    // Entries show whole seconds, so the selected second is included.
    const { value } = e.target, at = value && e.target.reportValidity() ? new Date(value + "Z").toISOString() : null
    Object.assign(selected, { end: null, at: at?.replace(".000Z", ".999999999Z") ?? null, past: null })
    refresh()
  })
}
