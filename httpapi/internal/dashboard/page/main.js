// Loads the cluster's state, applies its events, and renders the page.
import { $, h, show, text, say, clock, ms, arrived, appear } from "./dom.js"
import { get, offered, follow, token, keepToken, problems as wrong } from "./api.js"
import { Model, nodeName } from "./model.js"
import { happened, moved } from "./events.js"
import { Grid, tableOf } from "./grid.js"
import * as panels from "./panels.js"
import * as orders from "./orders.js"
import * as whatif from "./whatif.js"
import * as problems from "./problems.js"
import * as entities from "./entities.js"
import * as sockets from "./sockets.js"
import * as traffic from "./traffic.js"

const often = 2_000, seldom = 5_000 // polling intervals
const model = new Model()
const grids = new Map()
let node = null, early = [], loaded = false, asTable = false, alive = Date.now(), movesDue = true, movesOpen = false, projections = []

// --- initial state

async function loadMembers() {
  takeMembers(await get("cluster/members"))
}

function takeMembers(list) {
  const before = new Set(model.members.map((m) => m.id))
  model.take(list)
  const self = model.members.find((m) => m.id === model.list.self)
  text($("self"), self ? nodeName(self) : "a node that is starting")
  document.title = `${self ? nodeName(self) : "Holdfast"} · Holdfast`
  if (before.size) for (const m of model.members) if (!before.has(m.id)) happened(`${nodeName(m)} joined`)
  whatif.suggest(model)
}

async function readShards() {
  const { types } = await get("cluster/shards")
  return Promise.all(types.map((t) => get("cluster/shards/" + encodeURIComponent(t.type))))
}

function takeShards(lists) {
  for (const list of lists) {
    model.takeShards(list)
    if (grids.has(list.type)) continue
    const grid = new Grid(model, list.type, explain)
    grids.set(list.type, grid)
    $("grids").append(grid.element)
  }
}

let loading = 0
async function loadAll() {
  const mine = ++loading
  loaded = false
  early = []
  const [members, shards] = await Promise.all([get("cluster/members"), readShards()])
  if (mine !== loading) return // a newer load has replaced this one
  takeMembers(members)
  takeShards(shards)
  loaded = true
  for (const e of early) told(e)
  early = []
  render()
  arrived("shards")
  if (!performance.getEntriesByName("shards").length) requestAnimationFrame(() => requestAnimationFrame(() => performance.mark("shards")))
}

// reload reads the whole state, and retries until it succeeds or the stream closes.
async function reload() {
  clearTimeout(reloadDue)
  if (!(await run(loadAll)) && document.documentElement.dataset.link === "live") reloadDue = setTimeout(reload, often)
}
let reloadDue = 0

// --- events

let membersDue = 0, movesTimer = 0
function told(e) {
  if (!loaded) {
    early.push(e)
    return
  }
  switch (e.type) {
    case "ShardsChanged": {
      const changed = model.apply(e)
      if (changed) {
        moved(model, changed)
        movesDue = true
        movesTimer ||= setTimeout(() => {
          movesTimer = 0
          if (document.hidden) return
          run(loadMoves)
          if (model.members.some((m) => model.cordon(m.id) !== "open")) run(loadPlacement) // the moves may follow an uncordon
        }, 250)
        render()
      }
      return
    }
    case "TableReset":
      reload()
      return
    case "LeaderChanged":
      if (e.leader !== model.list.leader && !e.initial) happened(e.leader ? `${model.name(e.leader)} is the new leader` : "The cluster has no leader")
      model.list.leader = e.leader
      if (!e.initial) lookAtProblems()
      render()
      return
  }
  if (e.initial) return // already in the member list
  model.remember(e.member.id, e.member.addr)
  const name = nodeName(e.member)
  const what = { MemberLeft: `${name} is leaving`, MemberDowned: `${name} crashed or was declared down`, MemberRemoved: `${name} left the cluster` }[e.type]
  if (what) happened(what)
  lookAtProblems()
  clearTimeout(membersDue)
  membersDue = setTimeout(() => run(async () => {
    await loadMembers()
    render()
  }), 100)
}

let gone = 0
const stream = follow(told, (state, after) => {
  const was = document.documentElement.dataset.link
  document.documentElement.dataset.link = state
  text($("link-text"), state === "live" ? "live" : "disconnected")
  clearInterval(gone)
  if (state === "live") {
    alive = Date.now()
    $("gone").hidden = true
    if (was !== "connecting") say("The node is responding again")
    reload()
    for (const tick of ticks) tick()
    return
  }
  appear()
  text($("gone-since"), clock(alive))
  const self = model.members.find((m) => m.id === model.list.self)
  problems.lost(self ? nodeName(self) : "This node", alive)
  const at = Date.now() + after, count = () => text($("gone-next"), `Trying again ${at > Date.now() + 1000 ? "in " + ms(at - Date.now()) : "now"}.`)
  count()
  gone = setInterval(count, 1000)
  $("gone").hidden = false
})
$("gone-now").addEventListener("click", () => stream.now())

// --- polling, while the page is visible

// run returns whether work succeeded. A failed request is not reported here, because the banner
// covers it and the next poll retries.
async function run(work) {
  try {
    await work()
    return true
  } catch (e) {
    if (e.status === undefined) throw e // a bug in the page
    if (e.status === 0 && document.documentElement.dataset.link === "live") stream.silent()
    return false
  }
}

function repeat(part, every, work) {
  let timer = 0, busy = false
  const tick = async () => {
    clearTimeout(timer)
    if (busy) return
    busy = true
    if (!document.hidden && document.documentElement.dataset.link === "live" && (await run(work))) alive = Date.now()
    if (document.documentElement.dataset.link === "live") arrived(part)
    busy = false
    timer = setTimeout(tick, every)
  }
  document.addEventListener("visibilitychange", () => !document.hidden && tick())
  return tick
}

const lookAtProblems = repeat("problems", often, async () => {
  const sent = token(), report = await wrong()
  if (report?.hidden && sent && sent === token()) {
    keepToken("")
    tokenChanged()
    say("The node no longer accepts the token")
  }
  $("wrong").hidden = !report
  if (!report || document.documentElement.dataset.link !== "live") return
  problems.take(report)
  render()
})

async function loadPlacement() {
  model.takePlacement(await offered("cluster/placement"))
  render()
}

async function loadMoves() {
  movesDue = false
  const answer = await offered("cluster/moves?n=100")
  if (!answer) return
  movesOpen = answer.underWay > 0
  panels.moves(model, answer)
}

const ticks = [
  lookAtProblems,
  repeat("node", often, async () => {
    node = await offered("cluster/node")
    if (node) {
      panels.node(node)
      traffic.take(node)
      sockets.take(node)
      entities.offer(node)
      panels.journal(node.journal, projections)
      text($("token"), token() ? "Forget token" : "Enter token")
      $("token").disabled = !node.orders
      $("token").title = node.orders ? "" : "No token is configured, so changes and entity contents are disabled"
    }
    if (movesDue || movesOpen) await loadMoves()
    render()
  }),
  repeat("around", seldom, async () => {
    const [hot, lag] = await Promise.all([offered("cluster/entities/hot?n=8"), offered("cluster/projections"), loadPlacement()])
    panels.hot(hot?.entities ?? [])
    projections = lag?.projections ?? []
    render()
  }),
]

// --- rendering

let due = 0
function render() {
  due ||= requestAnimationFrame(() => {
    due = 0
    if (document.documentElement.dataset.link === "live") problems.render(model)
    panels.facts(model, node, problems.died())
    panels.members(model, node, { steer, point }, problems.died(), problems.memory())
    if (asTable) show($("tables"), [...model.types].map(([name, { rows }]) => [name, rows]), () => [...model.types.keys()].map((name) => tableOf(model, name)))
    for (const grid of grids.values()) {
      grid.describe() // painting is throttled, but the counts must match the summary above
      if (!asTable) grid.paint()
    }
  })
}

function point(id) {
  for (const grid of grids.values()) grid.stand(id)
}

function steer(member, operation) {
  orders.steer(model, member, operation, ({ index }) => {
    movesDue = true
    model.takeOperation(member.id, operation, index)
    render()
  })
}

async function explain(type, shard) {
  const path = `cluster/shards/${encodeURIComponent(type)}/${shard}/why`
  $("detail").hidden = false
  text($("detail-title"), `${type}/${shard}`)
  try {
    const why = await get(path)
    show($("detail-body"), why, () => panels.why(why))
    $("detail").scrollIntoView({ block: "nearest" }) // below the fold on a phone
  } catch (e) {
    show($("detail-body"), e.message, () => h("p", {}, e.message))
  }
}
$("detail-close").addEventListener("click", () => {
  $("detail").hidden = true
  grids.values().next().value?.canvas.focus()
})

function view(table) {
  asTable = table
  $("as-grid").setAttribute("aria-pressed", String(!table))
  $("as-table").setAttribute("aria-pressed", String(table))
  $("grids").hidden = table
  $("tables").hidden = !table
  render()
}
$("as-grid").addEventListener("click", () => view(false))
$("as-table").addEventListener("click", () => view(true))

function tokenChanged() {
  text($("token"), token() ? "Forget token" : "Enter token")
  entities.tokenChanged()
}
$("token").addEventListener("click", () => orders.enter())
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
  for (const grid of grids.values()) grid.recolour()
  movesDue = true // the moves use the same colors
  render()
})

// A link refers to an entity, or contains the token if dev mode has printed it. Remove the token from the address bar.
function takeLink() {
  const given = new URLSearchParams(location.hash.slice(1)).get("token")
  if (!given) return entities.openLink()
  history.replaceState(null, "", location.pathname + location.search)
  orders.takeToken(given)
}
addEventListener("hashchange", takeLink)
orders.prepare(tokenChanged)
whatif.prepare()
entities.prepare(model, tokenChanged)
tokenChanged()
takeLink()
