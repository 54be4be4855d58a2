package protocol

// This file saves allocations, which take a third of the time of a history otherwise.

// spares are values that nothing refers to any more.
type spares[T any] []*T

// get returns a zero value.
func (s *spares[T]) get() *T {
	n := len(*s) - 1
	if n < 0 {
		return new(T)
	}
	x := (*s)[n]
	*s = (*s)[:n]
	return x
}

func (s *spares[T]) put(x *T) {
	var zero T
	*x = zero
	*s = append(*s, x)
}

// reusable is a frequent question or errand. It is used again if it has arrived once and its answer
// has come in time, because then no event refers to it.
type reusable interface{ reuse(in *stock) }

// stock has the spares of a history.
type stock struct {
	appendings  spares[appending]
	renewings   spares[renewing]
	contactings spares[contacting]
	forwardings spares[forwarding]
	readings    spares[reading]
	writings    spares[writing]
}

func (x *appending) reuse(in *stock)  { in.appendings.put(x) }
func (x *renewing) reuse(in *stock)   { in.renewings.put(x) }
func (x *contacting) reuse(in *stock) { in.contactings.put(x) }
func (x *forwarding) reuse(in *stock) { in.forwardings.put(x) }
func (x *reading) reuse(in *stock)    { in.readings.put(x) }
func (x *writing) reuse(in *stock)    { in.writings.put(x) }

// replyIn replies with a pointer to v. The first reply is kept in place, which is a part of the question.
func replyIn[T any](r *request, place *T, v T) {
	if r.first.to != nil {
		place = new(T)
	}
	*place = v
	r.reply(place)
}
