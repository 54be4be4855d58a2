package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/sharding"
)

// If the Mux knows no user, a middleware may still identify one. Other credentials then mean either another user or a
// refreshed token. The command IDs therefore stay the same, so nothing runs twice, but a recorded outcome is returned
// only for the credentials that it was recorded with.

// credentialsOf returns a digest of everything in a request that may identify its user, or "" if there is nothing. Any
// unknown header counts, unless it only repeats the key or the tenant. The digest is stored in aliases and intents.
func credentialsOf(r *http.Request, key, tenant string) string {
	var parts []string
	for name, values := range r.Header {
		if !mayIdentifyUser(name) {
			continue
		}
		if name == "Cookie" {
			values = slices.DeleteFunc(strings.Split(strings.Join(values, ";"), ";"), isIncidentalCookie)
		}
		for _, value := range values {
			if value = strings.TrimSpace(value); value != "" && value != key && value != tenant {
				parts = append(parts, name+": "+value)
			}
		}
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		parts = append(parts, "certificate "+string(r.TLS.PeerCertificates[0].Raw))
	}
	for _, token := range r.URL.Query()[tokenParameter] {
		parts = append(parts, "token "+token)
	}

	if parts == nil {
		return ""
	}
	slices.Sort(parts)
	return shortDigest(append(parts, key)...)
}

// mayIdentifyUser reports whether a header is not known to have another purpose.
func mayIdentifyUser(header string) bool {
	if differsBetweenAttempts(header) || describesPath(header) {
		return false
	}
	first, _, _ := strings.Cut(header, "-")
	switch first {
	case "Accept", "Cache", "Content", "Dnt", "Expect", "If", "Keep", "Origin", "Pragma", "Priority", "Referer", "Sec", "Te", "Upgrade":
		return false
	}
	for word := range strings.SplitSeq(header, "-") {
		switch word {
		case "Attempt", "Attempts", "Correlation", "Deadline", "Nonce", "Retries", "Retry", "Span", "Timeout", "Timestamp", "Trace", "Version":
			return false
		}
	}
	return header != "X-Requested-With" && header != "Amz-Sdk-Request" && !strings.HasSuffix(header, "-Request-Id")
}

// isIncidentalCookie reports whether a cookie belongs to a load balancer or an analytics script, which keep changing it.
func isIncidentalCookie(cookie string) bool {
	name, _, _ := strings.Cut(strings.TrimSpace(cookie), "=")
	switch name {
	case "AWSALB", "AWSALBCORS", "AWSALBTG", "AWSALBTGCORS", "INGRESSCOOKIE", "__cf_bm", "__cflb", "_dd_s", "_fbp", "_ga", "_gat", "_gid":
		return true
	}
	return strings.HasPrefix(name, "_ga_")
}

// guard returns a deliverFunc that returns errRepeated instead of an outcome that was recorded for other credentials.
// Only a repeated command needs a read.
func (p *placement) guard(ctx context.Context, deliver deliverFunc) deliverFunc {
	if !p.guarded {
		return deliver
	}
	return func(id string, aliases once.Aliases) error {
		err := deliver(id, aliases.WithSender(p.note.sender))
		switch refusalCode(err) {
		case once.OtherSender:
			return errRepeated()
		case once.HasRun:
			if err = p.checkSender(ctx, id); err == nil {
				err = deliver(id, aliases)
			}
			return hasRun(err)
		}
		return err
	}
}

// hasRun corrects an error that would deny the effect of a command which is known to have run.
func hasRun(err error) error {
	if err == nil || sharding.MayHaveRun(err) || sharding.CodeOf(err) == sharding.Rejected {
		return err
	}
	return &sharding.Error{Code: sharding.Lost, Err: err}
}

// checkSender returns errRepeated unless the command with an ID came with the credentials of this request. A command
// without a note, such as one from an earlier release, counts as sent without credentials.
func (p *placement) checkSender(ctx context.Context, id string) error {
	search := placement{key: p.key, to: p.to, keyIsID: id == p.text}
	var first note
	for level := 0; level < levels && first.request != p.note.request; level++ {
		other, err := search.readNote(ctx, search.aliasID(level))
		if err != nil {
			return err
		}
		if other.series == p.note.series || (search.keyIsID && level == 0) {
			first = other
		}
	}

	// A function may finish the work of its earlier run. Its invocation then withholds the response.
	if first.user == "" && (first.sender == p.note.sender || (p.isFunction() && first.request == p.note.request)) {
		return nil
	}
	return errRepeated()
}
