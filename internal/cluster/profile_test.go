package cluster

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"runtime/pprof"
	"time"
)

// profiler takes CPU profiles outside the synctest bubble. Inside, the goroutine that collects them
// would stop virtual time.
type profiler struct {
	ask    chan bool // start, or stop
	answer chan []byte
}

func newProfiler() *profiler {
	p := &profiler{ask: make(chan bool), answer: make(chan []byte)}
	go p.run()
	return p
}

func (p *profiler) run() {
	defer close(p.answer)
	var to bytes.Buffer
	running := false
	for start := range p.ask {
		switch {
		case start:
			running = pprof.StartCPUProfile(&to) == nil // not with -cpuprofile
			p.answer <- nil
		case running:
			pprof.StopCPUProfile()
			running = false
			p.answer <- to.Bytes()
		default:
			p.answer <- nil
		}
	}

	if running {
		pprof.StopCPUProfile()
	}
}

// do starts a profile, or stops it and returns it. It returns false if there is none.
func (p *profiler) do(start bool) ([]byte, bool) {
	p.ask <- start
	raw := <-p.answer
	return raw, raw != nil
}

func (p *profiler) close() {
	close(p.ask)
	<-p.answer
}

// cpuBySide adds up a CPU profile by the label "side" of its samples. It reads
// just enough of the format: samples (field 2) with values (2) and labels (3),
// and the strings (6).
func cpuBySide(profile []byte) (map[string]time.Duration, error) {
	z, err := gzip.NewReader(bytes.NewReader(profile))
	if err != nil {
		return nil, err
	}
	raw, err := io.ReadAll(z)
	if err != nil {
		return nil, err
	}

	var strs []string
	var samples [][]byte
	if err := eachField(raw, func(field int, _ uint64, b []byte) error {
		switch field {
		case 2:
			samples = append(samples, b)
		case 6:
			strs = append(strs, string(b))
		}
		return nil
	}); err != nil {
		return nil, err
	}

	out := map[string]time.Duration{}
	for _, s := range samples {
		side, spent := "", time.Duration(0)
		if err := eachField(s, func(field int, v uint64, b []byte) error {
			switch field {
			case 2: // the number of samples, then the nanoseconds
				spent = time.Duration(v)
			case 3:
				var key, value uint64
				if err := eachField(b, func(field int, v uint64, _ []byte) error {
					switch field {
					case 1:
						key = v
					case 2:
						value = v
					}
					return nil
				}); err != nil {
					return err
				}
				if key < uint64(len(strs)) && value < uint64(len(strs)) && strs[key] == "side" {
					side = strs[value]
				}
			}
			return nil
		}); err != nil {
			return nil, err
		}
		out[side] += spent
	}
	return out, nil
}

var errMalformedProfile = errors.New("malformed profile")

// eachField calls f for every field of a protobuf message.
func eachField(b []byte, f func(field int, v uint64, body []byte) error) error {
	for len(b) > 0 {
		key, n := binary.Uvarint(b)
		if n <= 0 {
			return errMalformedProfile
		}
		b = b[n:]
		v, n := binary.Uvarint(b)
		if n <= 0 || (key&7 != 0 && key&7 != 2) {
			return errMalformedProfile
		}

		b = b[n:]
		var body []byte
		if key&7 == 2 {
			if v > uint64(len(b)) {
				return errMalformedProfile
			}
			body, b = b[:v], b[v:]
		}

		if err := f(int(key>>3), v, body); err != nil {
			return err
		}
	}
	return nil
}
