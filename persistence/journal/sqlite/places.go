package sqlite

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// The events of a slice are spread over the whole file, and a new view reads every slice from the first event. So the
// store remembers where the events of each slice are. Otherwise each slice would read all events to find its own.

const (
	// defaultStretch is the number of events in a stretch of the file. Places in it have 16 bits.
	defaultStretch = 1 << 14
	// maxStretches bounds the stretches in memory, of 32 KiB each. Slices of a new view are read in turn, so they are
	// close together.
	maxStretches = 16
	// stretchesAtOnce bounds the stretches in which one Tail looks for events.
	stretchesAtOnce = 4
)

// stretch is the part of the file with the values of ord after number*size, up to the next one. No event is ever added
// to it once there are later ones.
type stretch struct {
	typ    string
	number int64
	// read is closed when the places have been read. err is set if that failed.
	read chan struct{}
	err  error
	// places of the type's events, by slice.
	places [journal.Slices][]uint16
}

// stretches has the latest ones, the last one that was used at the end.
type stretches struct {
	size int64
	mu   sync.Mutex
	all  []*stretch
}

// get returns a stretch, and whether the caller has to read it.
func (s *stretches) get(typ string, number int64) (st *stretch, unread bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.all, func(st *stretch) bool { return st.number == number && st.typ == typ })
	unread = i < 0
	if unread {
		st = &stretch{typ: typ, number: number, read: make(chan struct{})}
		if len(s.all) == maxStretches {
			i = 0
		}
	} else {
		st = s.all[i]
	}

	if i >= 0 {
		s.all = slices.Delete(s.all, i, i+1)
	}
	s.all = append(s.all, st)
	return st, unread
}

func (s *stretches) drop(st *stretch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(other *stretch) bool { return other == st })
}

// loadStretch returns the positions, by slice, of the events of typ within a fixed-size range of the file's events.
// The result is cached, and concurrent callers share one read.
func (s *Store) loadStretch(ctx context.Context, typ string, number int64) (*stretch, error) {
	st, unread := s.stretches.get(typ, number)
	if !unread {
		select {
		case <-st.read:
			return st, st.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	defer close(st.read)
	if st.err = s.readPlaces(ctx, st); st.err != nil {
		s.stretches.drop(st)
	}
	return st, st.err
}

func (s *Store) readPlaces(ctx context.Context, st *stretch) error {
	first := st.number * s.stretches.size
	rows, err := s.read.places.QueryContext(ctx, first, first+s.stretches.size, st.typ)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // rows.Err has the error that matters

	var ord, slice integer
	for rows.Next() {
		if err := rows.Scan(&ord, &slice); err != nil {
			return err
		}
		if slice < 0 || slice >= journal.Slices {
			return errRow
		}
		st.places[slice] = append(st.places[slice], uint16(int64(ord)-first-1))
	}
	return rows.Err()
}

// findPlaces returns the positions of up to limit events of a slice after from, and the end of the range it searched.
// It searches only complete stretches, so at the end of the file it finds nothing and returns from.
func (s *Store) findPlaces(ctx context.Context, slice journal.Slice, from, end int64, limit int) (ords []int64, upTo int64) {
	upTo = from
	size := s.stretches.size
	for range stretchesAtOnce {
		number := upTo / size
		if (number+1)*size > end {
			return ords, upTo
		}
		st, err := s.loadStretch(ctx, slice.Type, number)
		if err != nil { // reading the events themselves says what is wrong
			return ords, upTo
		}

		for _, place := range st.places[slice.Index] {
			ord := number*size + int64(place) + 1
			if ord <= from {
				continue
			}
			ords = append(ords, ord)
			if len(ords) == limit {
				return ords, ord
			}
		}
		upTo = (number + 1) * size
	}
	return ords, upTo
}

// jsonArray returns numbers as a JSON array.
func jsonArray(numbers []int64) string {
	b := []byte{'['}
	for i, n := range numbers {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, n, 10)
	}
	return string(append(b, ']'))
}
