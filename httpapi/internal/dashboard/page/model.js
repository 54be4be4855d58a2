// The page's copy of the members and shards.

// A colour for each of twelve owners, then the same again, lighter; hues that follow
// each other are far apart.
const hues = [178, 262, 62, 330, 128, 25, 296, 95, 228, 355, 155, 205]

// nodeName returns the name at the start of a node's ID, or its address if it has no name.
export function nodeName({ id, addr }) {
  const [name, rest] = id.split(".")
  return rest && name.length <= 24 ? name : addr || id.slice(0, 8)
}

export class Model {
  members = [] // as /cluster/members has them
  list = { leader: "", self: "", generation: 0, index: 0 }
  types = new Map() // name -> {rows, changed: Map(shard -> time)}
  placement = null
  #colours = new Map() // name -> number

  // colour of a node: that of its name, so that it keeps it when it starts again, and in
  // every window. A name without a number gets the first that is free.
  colour(id) {
    if (!id) return null
    const name = id.split(".")[0]
    if (!this.#colours.has(name)) {
      const taken = new Set(this.#colours.values())
      let n = Number(/-(\d{1,3})$/.exec(name)?.[1] ?? 1) - 1
      while (n < 0 || taken.has(n)) n++
      this.#colours.set(name, n)
    }
    const n = this.#colours.get(name), dark = matchMedia("(prefers-color-scheme: dark)").matches
    const light = (dark ? 0.7 : 0.66) + (Math.floor(n / hues.length) % 2 ? 0.1 : 0)
    return `oklch(${light} ${dark ? 0.105 : 0.118} ${hues[n % hues.length]})`
  }

  take(list) {
    this.list = list
    this.members = list.members.toSorted((a, b) => compare(a.zone, b.zone) || compareAddr(a.addr, b.addr))
    for (const m of list.members.toSorted((a, b) => compareAddr(a.addr, b.addr))) this.colour(m.id)
  }

  // name of a node for people.
  name(id) {
    if (!id) return "no node"
    return nodeName({ id, addr: this.members.find((m) => m.id === id)?.addr ?? this.#names.get(id) })
  }
  #names = new Map() // addresses of former members
  remember(id, addr) {
    if (id && addr) this.#names.set(id, addr)
  }

  takeShards(list) {
    const rows = list.rows.map((r) => ({ state: r.state, owner: r.owner?.id ?? "", to: r.to?.id ?? "", epoch: r.epoch, since: r.since, pinned: !!r.pinned, cordoned: r.cordoned }))
    for (const r of list.rows) this.remember(r.owner?.id, r.owner?.addr)
    const had = this.types.get(list.type)
    this.types.set(list.type, { rows, changed: had?.changed ?? new Map() })
  }

  // apply takes in a ShardsChanged event. It returns the shards that got another owner, each
  // as [from, to], or null when no row is new.
  apply(event) {
    const touched = new Set(), moved = [] // one event may have several steps of a shard
    for (const s of event.shards) {
      const type = this.types.get(s.type), row = type?.rows[s.shard]
      if (!row || (event.index <= row.since && !touched.has(row))) continue // already in the snapshot
      touched.add(row)
      const from = row.owner || row.before
      if (from && s.owner && from !== s.owner) moved.push([from, s.owner])
      row.before = s.owner || from
      Object.assign(row, { state: s.state, owner: s.owner, to: s.to, epoch: s.epoch, since: event.index })
      type.changed.set(s.shard, performance.now())
    }
    return touched.size ? moved : null
  }

  totals() {
    const out = { shards: 0, running: 0, moving: 0, unassigned: 0 }
    for (const { rows } of this.types.values()) {
      out.shards += rows.length
      for (const r of rows) out[r.state]++
    }
    return out
  }

  // expected returns the number of members that should be up. A lost node and its replacement count once.
  expected(died) {
    const names = (...statuses) => this.members.filter((m) => statuses.includes(m.status)).map(nodeName)
    const present = names("up", "leaving", "exiting"), absent = (list) => new Set(list.filter((name) => !present.includes(name))).size
    return present.length + Math.max(absent(names("joining")), absent([...names("down"), ...died.map((p) => p.about)]))
  }

  // cordon returns "open", "cordoned" or "draining".
  cordon(id) {
    return this.placement?.nodes.find((n) => n.id === id)?.cordon ?? "open"
  }

  // takePlacement ignores a response that is older than the current one, or than an operation of this page.
  takePlacement(next) {
    const now = this.placement
    if (!now || !next || next.generation !== now.generation || next.index >= now.index) this.placement = next
  }

  // takeOperation applies an admin operation, which this node's copy of the table may not include yet.
  takeOperation(id, operation, index) {
    const node = this.placement?.nodes.find((n) => n.id === id)
    if (!node || this.placement.index >= index) return
    node.cordon = { cordon: "cordoned", drain: "draining", uncordon: "open" }[operation]
    this.placement.index = index
  }

  // owned counts the shards of each node.
  owned() {
    const out = new Map()
    for (const { rows } of this.types.values()) {
      for (const r of rows) if (r.owner && r.state !== "unassigned") out.set(r.owner, (out.get(r.owner) ?? 0) + 1)
    }
    return out
  }

  words(type, shard) {
    const r = this.types.get(type).rows[shard]
    const notes = [r.pinned && "pinned", r.cordoned && "cordoned"].filter(Boolean).map((n) => ", " + n).join("")
    if (r.state === "running") return `${type}/${shard} runs on ${this.name(r.owner)}, epoch ${r.epoch}${notes}`
    if (r.state === "moving") return `${type}/${shard} is moving from ${this.name(r.owner)} to ${r.to ? this.name(r.to) : "another node"}${notes}`
    return `${type}/${shard} has no owner${r.to ? ` and will be assigned to ${this.name(r.to)}` : ""}${notes}`
  }
}

const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0)

export function compareAddr(a, b) {
  const split = (s) => [s.slice(0, s.lastIndexOf(":")), Number(s.slice(s.lastIndexOf(":") + 1))]
  const [ah, ap] = split(a), [bh, bp] = split(b)
  return ah.localeCompare(bh, "en", { numeric: true }) || ap - bp
}
