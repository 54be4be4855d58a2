// The dialog for the token and for admin operations, which always start with a dry run.
import { $, h, show, say, plural } from "./dom.js"
import { accepts, order, token, keepToken } from "./api.js"
import { nodeName } from "./model.js"

const about = {
  cordon: ["Cordon", "The node keeps its shards but receives no new ones."],
  uncordon: ["Uncordon", "The node can receive shards again."],
  drain: ["Drain", "All shards move to other nodes. The node stays in the cluster, but load balancers stop sending requests to it."],
}

let now = null // {member, operation, planned, done}, or {enter} while the dialog only asks for the token
let tokenChanged = () => {}

// steer opens the dialog for an operation on a member. done is called after it has succeeded.
export function steer(model, member, operation, done) {
  now = { model, member, operation, planned: false, done }
  const [verb, text] = about[operation]
  $("order-title").textContent = `${verb} ${nodeName(member)}`
  $("order-about").textContent = text
  $("order-error").textContent = ""
  $("order-token").value = ""
  show($("order-plan"), "", () => [])
  $("order").showModal()
  if (token()) plan()
  else ask()
}

// enter prompts for the token, or removes it if there is one. saved is called once the node has accepted the token.
export function enter(saved) {
  if (!token()) return prompt(saved)
  setToken("")
  say("Token removed")
}

function setToken(value) {
  keepToken(value)
  tokenChanged()
}

// takeToken uses the token of a link, or opens the dialog to show why it cannot.
export async function takeToken(value) {
  const problem = await checkToken(value)
  if (!problem) return setToken(value)
  if (!$("order").open) prompt()
  ask(problem)
}

// checkToken returns the reason why a token cannot be used, or "".
async function checkToken(value) {
  if (!value) return "Enter the token, or cancel."
  if (!/^[!-~]{16,512}$/.test(value)) return "A token must have 16 to 512 characters without spaces."
  return accepts(value).then((ok) => (ok ? "" : "The node does not accept this token."), (e) => `The token cannot be checked: ${e.message}.`)
}

function prompt(saved = () => {}) {
  now = { enter: saved }
  $("order-title").textContent = "Enter token"
  $("order-about").textContent = ""
  $("order-error").textContent = ""
  $("order-token").value = ""
  show($("order-plan"), "", () => [])
  $("order").showModal()
  ask()
}

function ask(problem = "") {
  now.planned = false
  $("order-token-field").hidden = false
  $("order-go").textContent = now.enter ? "Save" : "Show the plan"
  $("order-go").className = ""
  $("order-go").disabled = false
  $("order-error").textContent = problem
  $("order-token").focus()
}

async function plan() {
  const mine = now, [verb] = about[mine.operation]
  $("order-token-field").hidden = true
  $("order-go").disabled = true
  $("order-go").textContent = verb
  try {
    const dry = await give(mine, true)
    if (mine !== now) return
    mine.planned = true
    show($("order-plan"), dry, () => planned(mine, dry))
    $("order-go").textContent = dry.changes.length ? verb : "Nothing to do"
    $("order-go").disabled = !dry.changes.length
    $("order-go").className = mine.operation === "drain" ? "danger" : ""
    if (dry.changes.length) $("order-go").focus()
    else $("order-cancel").focus()
  } catch (e) {
    if (mine === now) failed(e)
  }
}

function planned({ model, member, operation }, dry) {
  const words = { "begin-move": "move", "finish-move": "finish moving" }
  const steps = Map.groupBy(dry.steps, (s) => `${words[s.step] ?? s.step} ${s.type}${s.node ? " to " + model.name(s.node) : ""}`)
  const total = dry.changes.length > 0 && totalMoves(model, member, operation)
  return [
    h("h3", {}, dry.changes.length ? "Planned changes" : "No changes"),
    h("ul", {}, (dry.changes.length ? dry.changes : ["The node is already in this state."]).map((c) => h("li", {}, c))),
    total && h("p", {}, total),
    steps.size > 0 && h("h3", {}, "First shard moves"),
    steps.size > 0 && h("ul", {}, [...steps].map(([what, list]) => h("li", {}, `${what}: ${plural(list.length, "shard")}`))),
    ...dry.reasons.filter((r) => r.text).map((r) => h("p", { class: "quiet" }, `${r.type}: ${r.text}`)),
  ]
}

// totalMoves describes all the moves that an operation causes. A dry run lists only the first batch.
function totalMoves(model, member, operation) {
  const owned = model.owned().get(member.id) ?? 0, name = nodeName(member)
  const open = model.members.filter((m) => m.status === "up" && m.id !== member.id && model.cordon(m.id) === "open")
  if (operation === "drain" && !open.length) return `No other node accepts shards, so those of ${name} cannot move until you uncordon one.`
  if (operation === "drain") return `In total, ${plural(owned, "shard")} will move.`
  if (operation !== "uncordon") return ""

  let share = 0
  for (const [type, { rows }] of model.types) {
    const role = model.placement?.types.find((t) => t.type === type)?.role, hosts = (m) => !role || m.roles.includes(role)
    if (hosts(member)) share += rows.length / (open.filter(hosts).length + 1)
  }
  const missing = Math.round(share) - owned
  if (missing <= 0) return ""
  return `Shards move in batches until the nodes are balanced. For an even share, ${name} needs about ${plural(missing, "shard")}.`
}

const give = (o, dryRun) => order("cluster/members/" + encodeURIComponent(o.member.id), o.operation, dryRun)

function failed(e) {
  if (e.status === 401) {
    setToken("")
    ask(e.code === "token-wrong" ? "The node does not accept this token." : e.message)
    return
  }
  $("order-error").textContent = e.message
  $("order-go").disabled = true
}

async function go() {
  const mine = now
  if (!$("order-token-field").hidden) {
    const value = $("order-token").value.trim(), problem = await checkToken(value)
    if (mine !== now) return
    if (problem) return ask(problem)
    setToken(value)
    $("order-error").textContent = ""
    if (!mine.enter) return plan()
    $("order").close()
    return mine.enter()
  }
  if (!mine.planned) return
  $("order-go").disabled = true
  try {
    const done = await give(mine, false)
    say(done.changes.join(". ") || "Nothing changed")
    $("order").close()
    mine.done(done)
  } catch (e) {
    if (mine === now) failed(e)
  }
}

// prepare connects the dialog. onTokenChange is called after it has set or discarded the token.
export function prepare(onTokenChange) {
  tokenChanged = onTokenChange
  $("order-form").addEventListener("submit", (e) => {
    e.preventDefault()
    go()
  })
  $("order-cancel").addEventListener("click", () => $("order").close())
  $("order").addEventListener("close", () => {
    if ($("order").open) return // it has been reopened before this event
    $("order-token").value = ""
    now = null
  })
}
