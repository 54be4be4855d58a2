// Client for the management API of the node that served the page.

const timeoutMs = 10_000
const storage = "holdfast-token"

// ApiError is a failed request. Its status is 0 if there was no response.
export class ApiError extends Error {
  constructor(status, problem) {
    super(problem.detail ?? `the node responded with status ${status}`)
    this.status = status
    this.code = problem.code ?? ""
    this.field = problem.field ?? ""
  }
}

async function request(path, options = {}, reviver) {
  // With the token, responses include error texts.
  const headers = token() ? { Authorization: "Bearer " + token() } : {}
  let answer
  try {
    answer = await fetch(path, { cache: "no-store", credentials: "same-origin", headers, signal: AbortSignal.timeout(timeoutMs), ...options })
  } catch (cause) {
    throw new ApiError(0, { code: "no-answer", detail: "the node is not responding" })
  }
  let body = {}
  try {
    body = JSON.parse(await answer.text(), reviver)
  } catch {
    if (answer.ok) throw new ApiError(answer.status, { code: "no-json", detail: "the response is not JSON" })
  }
  if (!answer.ok) throw new ApiError(answer.status, body)
  return body
}

export const get = (path) => request(path)

// contents reads entity contents, which require the token.
export const contents = (path, query) => request(`${path}?${new URLSearchParams(query)}`, { headers: { Authorization: "Bearer " + token() } }, exactNumbers)

// exactNumbers preserves numbers that JavaScript would round, such as 64-bit IDs. Browsers without
// JSON.rawJSON mark large integers as approximate instead.
function exactNumbers(key, value, context) {
  if (typeof value !== "number") return value
  if (JSON.rawJSON) return context.source === String(value) ? value : JSON.rawJSON(context.source)
  return Math.abs(value) > Number.MAX_SAFE_INTEGER ? `about ${value}` : value
}

// offered is like get, but returns null if the node does not offer the route.
export async function offered(path, options) {
  try {
    return await request(path, options)
  } catch (e) {
    if (e.status === 501 || e.status === 404) return null
    throw e
  }
}

export const simulate = (body) =>
  request("cluster/sbr/simulate", { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) })

export const problems = () => offered("cluster/problems")

// accepts reports whether the node accepts a token. The problem report shows this without rejecting the request.
export const accepts = async (value) => !(await offered("cluster/problems", { headers: { Authorization: "Bearer " + value } }))?.hidden

// order sends an admin operation.
export function order(path, operation, dryRun) {
  return request(path + (dryRun ? "?dry-run=true" : ""), {
    method: "PUT",
    headers: { "Content-Type": "application/json", Authorization: "Bearer " + token() },
    body: JSON.stringify({ operation }),
    signal: AbortSignal.timeout(30_000),
  })
}

export const token = () => sessionStorage.getItem(storage) ?? ""
export function keepToken(value) {
  if (value) sessionStorage.setItem(storage, value)
  else sessionStorage.removeItem(storage)
}

// follow opens the event stream, and reconnects with backoff. told is called with each event. link is
// called with "live", or with "gone" and the delay until the next attempt. now() reconnects immediately.
export function follow(told, link) {
  const types = ["MemberJoined", "MemberUp", "MemberLeft", "MemberExited", "MemberDowned", "MemberRemoved", "LeaderChanged", "ShardsChanged", "TableReset"]
  const first = 500, most = 15_000
  let wait = first, timer = 0, source = null
  const open = () => {
    clearTimeout(timer)
    timer = 0
    source?.close()
    const mine = (source = new EventSource("cluster/domain-events"))
    mine.onopen = () => {
      wait = first
      link("live")
    }
    mine.onerror = () => {
      if (mine !== source) return
      mine.close()
      const after = wait * (0.75 + Math.random() / 2) // jitter
      wait = Math.min(wait * 2, most)
      timer = setTimeout(open, after)
      link("gone", after)
    }
    for (const type of types) mine.addEventListener(type, (e) => mine === source && told(JSON.parse(e.data)))
  }
  open()
  return {
    now: () => {
      wait = first
      open()
    },
    // silent reports that the node has stopped responding although the stream is still open.
    silent: () => source.readyState !== EventSource.CLOSED && source.onerror(),
  }
}
