package supervisor

import "bytes"

// maxLine is the maximum length of a line in bytes. Longer lines are split.
const maxLine = 64 << 10

// LineWriter splits the output of one source into lines.
type LineWriter struct {
	out    *Output
	prefix string
	part   []byte
	// seen, if set, is called with each line.
	seen func(line string)
}

// Write implements io.Writer. It returns the error of the underlying writer.
func (l *LineWriter) Write(p []byte) (int, error) {
	l.part = append(l.part, p...)
	for {
		i := bytes.IndexByte(l.part, '\n')
		switch {
		case 0 <= i && i <= maxLine:
			if err := l.writeLine(l.part[:i]); err != nil {
				return 0, err
			}
			l.part = l.part[i+1:]
		case len(l.part) >= maxLine:
			if err := l.writeLine(l.part[:maxLine]); err != nil {
				return 0, err
			}
			l.part = l.part[maxLine:]
		default:
			if len(l.part) == 0 {
				l.part = nil
			}
			return len(p), nil
		}
	}
}

// flush writes an unterminated last line.
func (l *LineWriter) flush() {
	if len(l.part) > 0 {
		_ = l.writeLine(l.part) // there is nowhere to report an error
		l.part = nil
	}
}

func (l *LineWriter) writeLine(text []byte) error {
	text = bytes.TrimSuffix(text, []byte("\r"))
	if l.seen != nil {
		l.seen(string(text))
	}
	line := make([]byte, 0, len(l.prefix)+len(text)+1)
	line = append(line, l.prefix...)
	line = append(line, text...)
	line = append(line, '\n')
	l.out.mu.Lock()
	defer l.out.mu.Unlock()
	_, err := l.out.w.Write(line)
	return err
}
