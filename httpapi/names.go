package httpapi

import (
	"fmt"
	"strings"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// withMemberNames replaces member IDs and id@address pairs in text with the members' names.
func withMemberNames(members []member.Member, text string) string {
	const shortest = 8 // a shorter ID might match an ordinary word
	pairs := make([]string, 0, 4*len(members))
	for _, m := range members {
		pairs = append(pairs, m.String(), m.Name())
		if len(m.ID) >= shortest {
			pairs = append(pairs, string(m.ID), m.Name())
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// formatCount returns a number with its noun.
func formatCount(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}
