// The entity search, and the state and live history of one entity.
import { $, h, show, hide, text, count, plural, clock } from "./dom.js"
import { contents, get, token, keepToken } from "./api.js"
import { enter } from "./orders.js"
import { path, tag, timeline, workflowTypes } from "./workflows.js"

const pollMs = 2_000, idsPerPage = 24, eventsPerPage = 20, sampledIds = 100, triedTenants = 5
const kinds = { "event-sourced": "Event-sourced", "durable-state": "Durable state", workflow: "Workflow", "in-memory": "In memory" }

let listing = null // the current search: {type, prefix, next}
let selected = null // the open entity: {type, id, revision, end, loaded, related}; end is null while the history is live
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

// complete retries a search that found nothing, without surrounding spaces and with the tenants of some other IDs. If
// one of these finds an ID, it updates the search and returns true. Otherwise it shows what an ID looks like.
async function complete(mine) {
  const { type } = mine, typed = mine.prefix.trim()
  const { ids } = await contents("cluster/entities", { type, limit: sampledIds })
  const tenants = [...new Set(ids.map((id) => id.slice(0, id.indexOf("/") + 1)))].slice(0, triedTenants)
  for (const prefix of new Set([typed, ...tenants.map((tenant) => tenant + typed)])) {
    if (prefix === mine.prefix) continue
    const page = await firstMatch(type, prefix), found = page.ids.length || (await includes(page, type, prefix))
    if (mine !== listing) return false
    if (!found) continue
    $("entity-id").value = mine.prefix = prefix
    mine.next = ""
    return true
  }
  if (mine === listing && ids.length) $("entity-found").append(` IDs of this type look like “${ids[0]}”.`)
  return false
}

async function list(mine) {
  const { type, prefix, next: after } = mine
  const page = await contents("cluster/entities", { type, prefix, after, limit: idsPerPage })
  if (mine !== listing) return page
  mine.next = page.next
  $("entity-ids").replaceChildren(...page.ids.map((id) => h("li", {}, h("button", { type: "button", class: "plain small", "aria-label": `Show ${type} ${id}`, onclick: () => open(type, id) }, id))))
  hide($("entity-next"), !page.next, $("entity-ids").querySelector("button") ?? $("entity-id"))
  text($("entity-found"), page.next && page.scanned ? "This store has no index of IDs, so each page covers only a part of it."
    : page.ids.length ? "" : page.next || after ? "No entities on this page." : prefix ? `No ID of type ${type} starts with “${prefix}”.` : `There are no entities of type ${type}.`)
  return page
}

async function open(type, id) {
  close()
  const mine = (selected = { type, id, revision: 0, end: null, loaded: "" })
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
    drawState(entity)
    drawFinished(finished, entity.state.json)
    mine.revision = entity.revision
    // The whole page of events is read again after a change, because the change may have erased some.
    const end = mine.end ?? entity.revision, key = `${entity.revision} ${mine.end}`
    if (!finished && !$("entity-history").hidden && mine.loaded !== key) {
      const page = await readEvents(mine, end)
      if (!current()) return
      drawEvents(page, end)
      mine.loaded = key
    }
    text($("entity-problem"), "")

    const related = await readRelated(mine)
    if (current()) drawRelated(mine.id, related)
  } catch (e) {
    if (!current()) return
    if (e.status === 404) clearContents()
    mine.loaded = ""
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
async function readEvents({ type, id }, end) {
  const start = Math.max(end - eventsPerPage, 0), out = { events: [], deleted: 0, start }
  for (let after = start; after < end; ) {
    const page = await contents("cluster/entity/history", { type, id, after, limit: end - after })
    out.events.push(...page.events.filter((e) => e.seq <= end))
    out.deleted = Math.max(out.deleted, page.deleted)
    after = page.more && page.events.length ? page.events.at(-1).seq : end
  }
  return out
}

function drawState(e) {
  $("entity-body").hidden = false
  $("entity-history").hidden = e.kind === "in-memory" || e.kind === "durable-state"
  const facts = [["Kind", kinds[e.kind] ?? e.kind], e.revision && ["Revision", count(e.revision)], ["Owner", e.owner ? model.name(e.owner) : "none"], ["Shard", String(e.shard)]].filter(Boolean)
  show($("entity-facts"), facts, () => facts.map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value))))
  show($("entity-state"), e.state, () => value(e.state, 2, { tabindex: "0", role: "region", "aria-label": "State as JSON" }))
  const more = e.reminderCount - e.reminders.length
  show($("entity-reminders"), [e.reminders, more], () => e.reminders.length && [
    h("h4", {}, "Pending reminders"),
    h("ul", {}, e.reminders.map((r) => h("li", {}, h("span", {}, h("b", {}, r.name), r.key ? " " + r.key : ""), h("span", { class: "quiet" }, stamp(r.due)))),
      more > 0 && h("li", { class: "quiet" }, `and ${plural(more, "more reminder")}`)),
  ])
}

function drawEvents({ events, deleted, start }, end) {
  text($("entity-live"), selected.end === null ? "live, newest first" : `events ${count(start + 1)} to ${count(end)}`)
  hide($("entity-older"), start <= deleted, $("entity-events"))
  hide($("entity-newest"), selected.end === null, $("entity-events"))
  show($("entity-events"), [events, deleted], () => [
    ...events.toReversed().map((e) => h("li", {},
      h("p", {}, h("span", {}, h("span", { class: "quiet" }, `#${e.seq} `), h("b", {}, e.name), e.version > 1 ? ` v${e.version}` : ""), h("time", { class: "quiet", datetime: e.time }, stamp(e.time))),
      value(e.data, 0))),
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
    selected.end = null
    refresh()
  })
}
