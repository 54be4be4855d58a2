// converse runs a fixed conversation with a pager route, and returns everything that it has received.
export async function converse(url) {
  const seen = []
  const connect = () => {
    const socket = new WebSocket(url, ['other', 'pager.v1'])
    const events = new ReadableStream({
      start(queue) {
        socket.onmessage = e => queue.enqueue(e.data)
        socket.onclose = e => { queue.enqueue(e.code); queue.close() }
      },
    }).getReader()
    return { socket, next: async () => seen.push((await events.read()).value) }
  }
  const message = JSON.stringify({ id: '1', do: 'log', text: 'grüß' })
  const first = connect()
  await first.next()
  seen.push(first.socket.protocol)
  first.socket.send(message)
  await first.next()
  const second = connect()
  await first.next()
  await second.next()
  second.socket.send(message)
  await second.next()
  second.socket.send(' '.repeat(100000))
  await second.next()
  return seen.join(' ')
}
