// The teller's page. Each transaction gets one idempotency key. A request without a response is retried with
// that key, at another address or after a reload if necessary, so it takes effect once.

const $ = (id) => document.getElementById(id);
const number = new Intl.NumberFormat("en");
const time = new Intl.DateTimeFormat("en", { dateStyle: "short", timeStyle: "medium" });

const giveUpAfter = 60_000; // after this time, the teller must retry manually
const answerWithin = 12_000; // longer than the bank's request timeout
const tryFor = 1_500; // a query then fails over to the next address
const keysLast = 23 * 3_600_000; // the bank remembers keys for 24 hours
const keep = 8; // orders that are shown
const page = 100; // lines of the statement that are shown

// The bank's addresses, starting with the page's origin.
let bases = [location.origin];
let at = 0;
let peers = []; // the addresses that the bank lists

let tenant = sessionStorage.getItem("tenant") || "tenant-a";
let account = "";
let lines = [];
let transfers = new Map(); // of the open account: id -> {from, to}, or null while loading
const unknown = []; // ids of transfers to ask for
let cursor = "0";
let comments = 0; // the account's comment events that the lines reflect
let balance = null;
const refunding = new Set(); // transaction IDs of the withdrawals whose refund is in flight
let generation = 0; // of the account that is shown
const names = new Map(); // of nodes, by their addresses
const unsettled = new Set(JSON.parse(sessionStorage.getItem("unsettled") ?? "[]")); // payments whose outcome is unknown

const sleep = (ms) => new Promise((done) => setTimeout(done, ms));

// newKey returns an idempotency key. Browsers offer crypto.randomUUID only with HTTPS and on localhost.
const newKey = () => Array.from(crypto.getRandomValues(new Uint8Array(16)), (b) => b.toString(16).padStart(2, "0")).join("");

// short returns a node's display name, which is the prefix of its ID if it has one.
const short = (node) => {
  const [name, rest] = (node || "").split(".");
  return rest && name.length <= 24 ? name : name.slice(0, 8);
};

// sentence describes a rejection for the user.
function sentence(problem, status) {
  const holds = problem?.detail?.match(/holds (\d+)/)?.[1];
  switch (problem?.code) {
    case "same-account": return "You can't transfer to the same account.";
    case "short-balance": return `Not enough money.${holds ? ` The balance is ${number.format(holds)}.` : ""}`;
    case "amount-out-of-range": return "Enter an amount from 1 to 10,000,000.";
    case "excess-balance": return "An account can hold at most 10,000,000.";
    case "already-refunded": return "This withdrawal has already been refunded.";
    case "too-many-refunds": return "This account has reached its limit of refunds.";
    case "refund-exceeds-withdrawal": return "A refund can't be larger than its withdrawal.";
    case "unknown-tenant": return `This bank has no tenant “${tenant}”.`;
    case "account-number": return "An account number may contain only letters, digits, - and _.";
  }
  const text = (problem?.detail || problem?.title || `The request failed with status ${status}`).replace(/^[a-z-]+: /, "");
  return text[0].toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
}

function say(id, text) {
  if ($(id).textContent !== text) $(id).textContent = text;
}

// once sends a request to one address. It throws if the bank does not respond, even if a proxy responds instead.
async function once(base, method, path, { body, key, of = tenant, within = answerWithin } = {}) {
  const headers = { "X-Tenant-Id": String.fromCharCode(...new TextEncoder().encode(of)) }; // fetch expects one character per byte
  if (key) headers["Idempotency-Key"] = key;
  if (body !== undefined) headers["Content-Type"] = "application/json";
  const answer = await fetch(base + path, {
    method, headers, cache: "no-store", body: body === undefined ? undefined : JSON.stringify(body), signal: AbortSignal.timeout(within),
  });
  const node = answer.headers.get("X-Bank-Node");
  const type = answer.headers.get("Content-Type") || "";
  const value = type.includes("json") ? await answer.json() : null;
  if (!value?.code && (answer.status >= 500 || [408, 429].includes(answer.status))) throw new Error(`status ${answer.status}`);
  return { status: answer.status, ok: answer.ok, value, node };
}

function answered(base, node) {
  if (!node) return;
  for (const row of $("nodes").children) row.classList.toggle("here", row.dataset.name === short(node));
  const where = bases.length > 1 || base !== location.origin ? ` at ${base.replace(/^https?:\/\//, "")}` : "";
  say("answering", `Served by ${short(node)}${where}.`);
}

// another switches to the next address, unless another request has already done so.
function another(failed) {
  if (bases[at] === failed) at = (at + 1) % bases.length;
}

// ask tries a query once at each address. If all fail, it shows the reason and returns null.
async function ask(path, tell = () => {}) {
  for (let n = 0; ; n++) {
    const base = bases[at];
    try {
      const answer = await once(base, "GET", path, { within: tryFor });
      if (answer.ok) {
        answered(base, answer.node);
        return answer.value;
      }
      if (!answer.value?.retryable) {
        tell(sentence(answer.value, answer.status), true);
        return null;
      }
    } catch {
      // the next address may answer
    }
    if (n >= bases.length) {
      tell("No node is responding. Trying again…");
      return null;
    }
    another(base);
  }
}

// entry returns an element that shows the progress of a transaction.
function entry(what) {
  const row = document.createElement("li");
  row.append(...["b", "em", "span"].map((tag) => document.createElement(tag)));
  row.firstChild.textContent = what;
  return row;
}

// track lists a transaction under the recent ones, and next to the control that started it while its account is open.
// It returns a function that updates both entries, and offers to send the transaction again if retry is set.
function track(request) {
  const { what } = request, results = $(request.results), recent = entry(what), near = entry(what);
  const isOpen = () => request.tenant === tenant && request.account === account;
  recent.dataset.tenant = request.tenant;
  recent.dataset.account = request.account;
  $("orders").prepend(recent);
  whoseOrders();
  $("no-orders").hidden = true;
  while ($("orders").children.length > keep) $("orders").lastChild.remove();
  if (isOpen()) results.replaceChildren(near);

  return (kind, text, retry) => {
    for (const row of [recent, near]) {
      row.className = kind;
      row.querySelector("span").textContent = text;
      row.querySelector("button")?.remove();
      if (retry) row.append(button("Send again", `Send again: ${what}`, () => {
        row.tabIndex = -1;
        row.focus(); // the button is about to be removed
        retry();
      }));
    }
    if (isOpen() && (kind === "refused" || kind === "unknown")) results.append(near); // even if a later transaction has replaced it
    if (near.isConnected && results.parentNode.contains(document.activeElement)) near.scrollIntoView({ block: "nearest" });
  };
}

const saveUnsettled = () => sessionStorage.setItem("unsettled", JSON.stringify([...unsettled]));

// pay executes a transaction that moves money. It is stored until its outcome is known, so that a reload continues it.
function pay(details) {
  const request = { ...details, tenant, account, created: Date.now() };
  unsettled.add(request);
  saveUnsettled();
  return order(request);
}

// order executes a transaction and shows its progress. n counts the attempts that may already have arrived.
async function order(request, n = 0) {
  const { method, path, body, key, tenant: of, done } = request, show = track(request);
  const unsure = (why) => show("unknown", `${why} The request may have succeeded. You can safely send it again.`, run);
  const settle = (kind, text) => {
    unsettled.delete(request);
    saveUnsettled();
    show(kind, text);
  };

  async function run() {
    for (const began = Date.now(); Date.now() - began < giveUpAfter;) {
      if (key && Date.now() - request.created > keysLast) return settle("unknown", "It is too late to retry. Check the statement.");
      const base = bases[at];
      n++;
      show(n === 1 ? "sending" : "again", n === 1 ? "Sending…" : `No response. Trying again, attempt ${n}…`);
      const answer = await once(base, method, path, { body, of, key }).catch(() => another(base));
      if (answer?.status === 202) show("again", "In progress…");
      else if (answer && !answer.value?.retryable) return finish(base, answer);
      await sleep(Math.min(2000, 100 * 2 ** Math.min(n, 5)) * (0.5 + Math.random() / 2));
    }
    unsure("No response for a minute.");
  }

  async function finish(base, { ok, status, value, node }) {
    answered(base, node);
    if (ok || value?.code === "no-comment") { // an earlier attempt may have deleted the comment
      settle("done", `Done by ${short(node)}${n > 1 ? `, once, after ${n} attempts` : ""}.`);
      done?.();
    } else if (value?.mayHaveRun || (n > 1 && !value?.code)) { // a proxy knows nothing about earlier attempts
      unsure(sentence(value, status));
    } else {
      settle("refused", sentence(value, status));
    }
    await refresh();
  }
  await run();
}

function button(text, label, onClick) {
  const b = document.createElement("button");
  b.type = "button";
  b.className = "small";
  b.textContent = text;
  b.setAttribute("aria-label", label);
  b.addEventListener("click", onClick);
  return b;
}

// whoseOrders labels the transactions that do not belong to the open account.
function whoseOrders() {
  for (const row of $("orders").children) {
    const whose = row.querySelector("em"), { tenant: of, account: no } = row.dataset;
    whose.hidden = of === tenant && no === account;
    whose.textContent = `Account ${no}${of === tenant ? "" : ` of ${of}`}`;
  }
}

function cell(row, text, kind) {
  const td = row.insertCell();
  if (kind) td.className = kind;
  td.textContent = text;
  return td;
}

function note(td, text, kind) {
  const small = document.createElement("small");
  small.textContent = text;
  if (kind) small.className = kind;
  td.append(small);
}

const kinds = { deposit: "Deposit", withdrawal: "Withdrawal", refund: "Refund" };

// lineNumber returns a transaction's position in the statement. Sequence numbers also count comments.
const lineNumber = (sequence) => lines.findIndex((l) => l.sequence === sequence) + 1;

// describe returns the description of a line. A transfer's other account is fetched once.
function describe(line) {
  if (!line.remittanceId) return kinds[line.kind];
  const id = line.remittanceId, with_ = transfers.get(id);
  if (with_ === undefined) {
    transfers.set(id, null);
    unknown.push(id);
  }
  const out = line.amount < 0, other = with_ && (with_.from === account ? with_.to : with_.from);
  if (line.kind === "refund") return `Returned transfer${other ? ` to ${other}` : ""}`;
  return `Transfer ${out ? "to" : "from"} ${other ?? "…"}`;
}

// learn fetches transfers, newest first. It limits concurrency so that other queries are not delayed.
async function learn() {
  while (unknown.length) {
    await Promise.all(unknown.splice(-4).map(async (id) => {
      const mine = transfers, r = await ask(`/remittance/${encodeURIComponent(id)}`); // another account may be open by then
      if (r) mine.set(id, { from: r.sourceAccountNo, to: r.destinationAccountNo });
      else mine.delete(id); // the next render retries
    }));
    drawAll();
  }
}

function draw(line, fresh) {
  const n = lineNumber(line.sequence);
  const row = document.createElement("tr");
  row.dataset.line = line.sequence;
  if (fresh) row.className = "new";
  cell(row, n, "n");
  cell(row, time.format(new Date(line.time)), "time");
  const what = cell(row, describe(line));
  if (line.refunds && !line.remittanceId) note(what, `of line ${lineNumber(line.refunds)}`);
  if (line.remittanceId) note(what, line.remittanceId, "id");
  if (line.comment) note(what, line.comment, "said");
  cell(row, (line.amount > 0 ? "+" : "−") + number.format(Math.abs(line.amount)), line.amount > 0 ? "n in" : "n out");
  cell(row, line.balance === undefined ? "" : number.format(line.balance), "n");
  const actions = row.insertCell();
  if (line.kind === "withdrawal" && !line.remittanceId && !lines.some((l) => l.refunds === line.sequence)) {
    // The rows move during a double click, so its second half may hit a different withdrawal.
    actions.append(button("Refund", `Refund line ${n}`, (e) => e.detail > 1 || refund(line)), " ");
  }
  if (line.transactionId) actions.append(button("Comment", `Comment on line ${n}`, (e) => e.detail > 1 || comment(line)));
  return row;
}

async function refund({ amount, sequence, transactionId }) {
  if (refunding.has(transactionId)) return;
  refunding.add(transactionId);
  await pay({
    what: `Refund ${number.format(-amount)} of line ${lineNumber(sequence)}`, results: "statement-results", key: newKey(),
    method: "PUT", path: `/accounts/${account}/refund`, body: { amount: -amount, withdrawalTransactionId: transactionId },
  });
  refunding.delete(transactionId);
}

function drawAll(from = lines.length) {
  const first = Math.max(0, lines.length - page), table = $("lines");
  const before = new Map([...table.children].map((row) => [row.dataset.line, row]));
  const rows = lines.slice(first).map((line, i) => {
    const row = draw(line, first + i >= from), old = before.get(row.dataset.line);
    return old?.textContent === row.textContent ? old : row; // reusing a row preserves the focus
  }).reverse();
  const focused = document.activeElement.closest("#lines tr");
  for (const old of before.values()) if (!rows.includes(old)) old.remove();
  rows.forEach((row, i) => table.children[i] === row || table.insertBefore(row, table.children[i] ?? null));
  if (focused && !focused.isConnected) {
    const successor = table.querySelector(`[data-line="${focused.dataset.line}"] button:last-child`);
    (successor ?? table.closest(".scroll")).focus({ preventScroll: true });
  }
  $("empty").hidden = lines.length > 0;
  $("older").hidden = first === 0;
}

function comment(line) {
  const dialog = $("comment");
  $("comment-of").textContent = `Line ${lineNumber(line.sequence)}, ${kinds[line.kind].toLowerCase()} of ${number.format(Math.abs(line.amount))}. Leave it empty to delete the comment.`;
  $("comment-text").value = line.comment || "";
  dialog.returnValue = "";
  dialog.addEventListener("close", () => {
    const text = $("comment-text").value.trim();
    if (dialog.returnValue !== "save" || text === (line.comment || "")) return;
    const path = `/accounts/${account}/transactions/${encodeURIComponent(line.transactionId)}/comment`;
    const done = () => {
      line.comment = text || undefined;
      drawAll();
    };
    const n = lineNumber(line.sequence), request = { results: "statement-results", tenant, account, path, done };
    if (text) order({ ...request, what: `Comment on line ${n}`, method: "PUT", body: { comment: text } });
    else order({ ...request, what: `Delete the comment on line ${n}`, method: "DELETE" });
  }, { once: true });
  dialog.showModal();
}

// refresh reloads the account.
let asking = null;
function refresh() {
  if (asking) return asking;
  const mine = look().finally(() => { if (asking === mine) asking = null; }); // not the next account's
  return (asking = mine);
}

async function look() {
  if (!account) return;
  const mine = generation;
  const now = await ask(`/accounts/${account}`, (why, refused) => {
    if (mine !== generation) return;
    say("asof", why);
    if (refused) ready(false);
  });
  if (mine !== generation) return;
  const tell = (newest) => {
    if (balance !== newest.balance) say("balance", number.format(balance = newest.balance));
  };
  if (now) {
    tell(now);
    ready(true);
  }
  for (;;) {
    const after = cursor, page = await ask(`/accounts/${account}/transactions?after=${after}&limit=1000`);
    if (mine !== generation || after !== cursor) return; // a stale response
    if (!page) return;
    const before = lines.length;
    lines.push(...page.transactions);
    cursor = page.next;
    if (page.transactions.length || before === 0) drawAll(before);
    say("behind", page.behind ? "updating…" : "");
    if (page.more) continue;
    const last = lines.at(-1);
    if (now && last?.sequence > now.sequence && last.balance !== undefined) tell(last);
    if (now) say("asof", `${number.format(lines.length)} ${lines.length === 1 ? "transaction" : "transactions"}`);
    if (now && page.behind === 0) await readComments(now.sequence);
    return;
  }
}

// readComments reloads the comments of the visible lines if any client has changed one. Every event up to sequence
// that is not a line is such a change.
async function readComments(sequence) {
  const mine = generation, count = sequence - lines.filter((l) => l.sequence <= sequence).length;
  if (count === comments) return;
  const after = lines.at(-page - 1)?.sequence ?? 0;
  const latest = await ask(`/accounts/${account}/transactions?after=${after}&limit=${page}&consistent=true`);
  if (!latest || mine !== generation) return;

  const texts = new Map(latest.transactions.map((l) => [l.sequence, l.comment]));
  for (const line of lines) if (texts.has(line.sequence)) line.comment = texts.get(line.sequence);
  comments = count;
  drawAll();
}

// ready reports whether the account can be used.
function ready(yes) {
  for (const id of ["deposit", "withdraw", "send"]) $(id).disabled = !yes;
  $("empty").hidden = !yes || lines.length > 0;
}

function open(name) {
  account = name;
  generation++;
  lines = [];
  transfers = new Map();
  unknown.length = 0;
  cursor = "0";
  comments = 0;
  balance = null;
  say("title", account);
  say("balance", "–");
  say("asof", "");
  say("behind", "");
  for (const list of document.querySelectorAll("#lines, .results")) list.replaceChildren();
  drawAll();
  ready(true);
  whoseOrders();
  document.title = `${account} · Teller · Holdfast Bank`;
  sessionStorage.setItem("account", account);
  sessionStorage.setItem("tenant", tenant);
  asking = null;
  refresh();
}

// survey finds the node behind each address. The page's origin may be a load balancer, in which case the
// responding node also has its own address.
async function survey() {
  const known = await ask("/nodes");
  if (known) peers = known.peers;
  const listed = peers.includes(location.origin), all = listed ? peers : [location.origin, ...peers];
  const found = new Map(await Promise.all(all.map(async (base) =>
    [base, await once(base, "GET", "/nodes", { within: tryFor }).then((a) => a.value?.node, () => null)])));
  for (const [base, node] of found) if (node) names.set(base, short(node));

  // Nodes reject requests from an origin that they do not list, such as a proxy's. That does not mean that they are down.
  const current = bases[at];
  bases = all.filter((base) => listed || base === location.origin || names.has(base));
  at = Math.max(0, bases.indexOf(current));

  if (![...found.values()].some(Boolean)) say("answering", "No node is responding.");
  const here = [...$("nodes").children].find((row) => row.classList.contains("here"))?.dataset.name;
  const rows = bases.flatMap((base, i) => {
    const name = names.get(base), address = base.replace(/^https?:\/\//, "");
    if (name && bases.slice(i + 1).some((other) => names.get(other) === name)) return [];
    const row = document.createElement("li");
    row.dataset.name = name ?? address;
    row.className = (found.get(base) ? "up" : "down") + (row.dataset.name === here ? " here" : "");
    const dot = document.createElement("i");
    const title = document.createElement("span");
    title.textContent = row.dataset.name;
    const where = document.createElement("code");
    where.textContent = found.get(base) ? address : "no answer";
    row.append(dot, title, where);
    return [row];
  });
  $("nodes").replaceChildren(...rows);
}

$("open").addEventListener("submit", (e) => {
  e.preventDefault();
  tenant = $("tenant").value.trim();
  open($("account").value.trim());
});

// Money must move in the account that the fields show, even if the teller has not pressed Open.
$("open").addEventListener("change", () => $("open").checkValidity() && $("open").requestSubmit());

$("cash").addEventListener("submit", (e) => {
  e.preventDefault();
  if (!$("open").reportValidity()) return;
  const kind = e.submitter?.value || "deposit";
  const amount = Number($("cash-amount").value);
  e.target.reset();
  $("cash-amount").focus();
  pay({
    what: `${kind === "deposit" ? "Deposit" : "Withdraw"} ${number.format(amount)}`, results: "cash-results", key: newKey(),
    method: "POST", path: `/accounts/${account}/${kind}`, body: { amount },
  });
});

$("transfer").addEventListener("submit", (e) => {
  e.preventDefault();
  if (!$("open").reportValidity()) return;
  const [to, amount] = [$("to").value.trim(), Number($("transfer-amount").value)];
  e.target.reset();
  $("to").value = to;
  $("transfer-amount").focus();
  const id = newKey();
  transfers.set(id, { from: account, to });
  pay({
    what: `Transfer ${number.format(amount)} to ${to}`, results: "transfer-results",
    method: "PUT", path: `/remittance/${id}`, body: { sourceAccountNo: account, destinationAccountNo: to, amount },
  });
});

$("tenant").value = tenant;
$("account").value = sessionStorage.getItem("account") || "42";
open($("account").value);
for (const request of unsettled) order(request, 1);

// Unsettled payments survive a reload, but not closing the tab.
addEventListener("beforeunload", (e) => unsettled.size && e.preventDefault());

async function forever(f, pause) {
  for (;;) {
    await f();
    await sleep(pause);
  }
}
forever(survey, 2000);
forever(refresh, 1000);
forever(learn, 200);
