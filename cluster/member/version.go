package member

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Version is a parsed application version that can be compared with other versions. It
// consists of up to three numbers separated by dots, an optional number of commits, and
// an optional text suffix. The zero value equals version "0". These examples show how
// versions are parsed and ordered:
//
//	1.2.3              1 2 3
//	1.2.3-M1           1 2 3        "M1", before 1.2.3
//	1.2.3+10-1234abcd  1 2 3 10     "1234abcd", after 1.2.3
//	2020-09-07         0 0 0        "2020-09-07", ordered as text
type Version struct {
	// numbers are major, minor, patch and the number of commits since.
	numbers [4]uint64
	rest    string
}

// ParseVersion parses an application version. If s contains dots, it must have two or
// three parts, and each part must start with a number, as in "1.2" or "1.2.3-M1". If s
// has no dot, it may be a number or any other nonempty text, such as "2020-09-07". Such
// text is treated as a suffix of version 0, so it sorts before every higher version.
func ParseVersion(s string) (Version, error) {
	if s == "" {
		return Version{}, fmt.Errorf("app version is empty: set one, such as 1.2.3")
	}
	parts := strings.Split(s, ".")
	switch n := len(parts); {
	case n == 1:
		if v, err := strconv.ParseUint(s, 10, 64); err == nil {
			return Version{numbers: [4]uint64{v}}, nil
		}
		return Version{rest: s}, nil
	case n > 3:
		return Version{}, fmt.Errorf("app version %q has %d parts: use three at most, such as 1.2.3", s, n)
	}

	var v Version
	last := len(parts) - 1
	parts[last], v.rest = cutSuffix(parts[last])
	for i, p := range parts {
		n, err := strconv.ParseUint(p, 10, 64)
		if err != nil {
			return Version{}, fmt.Errorf("app version %q: part %q is not a number: use numbers, such as 1.2.3, and put text after - or +", s, p)
		}
		v.numbers[i] = n
	}

	if commits, text, ok := strings.Cut(v.rest, "-"); ok {
		if n, err := strconv.ParseUint(commits, 10, 64); err == nil {
			v.numbers[3], v.rest = n, text
		}
	}
	return v, nil
}

// cutSuffix cuts a part at its first - or +.
func cutSuffix(part string) (number, rest string) {
	if i := strings.IndexAny(part, "-+"); i >= 0 {
		return part[:i], part[i+1:]
	}
	return part, ""
}

// Compare orders versions, oldest first.
func (v Version) Compare(w Version) int {
	for i := range v.numbers {
		if c := cmp.Compare(v.numbers[i], w.numbers[i]); c != 0 {
			return c
		}
	}
	switch {
	case v.rest == w.rest:
		return 0
	case v.rest == "":
		return 1
	case w.rest == "":
		return -1
	}
	return cmp.Compare(v.rest, w.rest)
}

// CompareVersions compares two application version strings for sorting from oldest to
// newest. A string that [ParseVersion] rejects sorts before every valid version. Two
// invalid strings are compared byte by byte, so their order does not indicate which is
// newer.
func CompareVersions(a, b string) int {
	if a == b {
		return 0
	}
	va, ea := ParseVersion(a)
	vb, eb := ParseVersion(b)
	switch {
	case ea == nil && eb == nil:
		return va.Compare(vb)
	case ea == nil:
		return 1
	case eb == nil:
		return -1
	}
	return strings.Compare(a, b)
}
