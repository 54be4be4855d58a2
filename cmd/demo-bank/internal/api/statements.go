package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/input/spelling"
	"github.com/holdfast-go/holdfast/sharding"
)

// The default and maximum number of lines in a page.
const (
	defaultLines = 100
	maxLines     = 1000
)

// BehindHeader reports how many of the account's events are not yet reflected in a page.
const BehindHeader = "X-Statement-Behind"

// line is one transaction in a statement.
type line struct {
	Sequence      uint64 `json:"sequence"`
	TransactionID string `json:"transactionId,omitempty"`
	Kind          string `json:"kind"`
	Amount        int64  `json:"amount"`
	// Balance is the balance after the transaction. It is omitted if unknown.
	Balance *int64 `json:"balance,omitempty"`
	// Refunds is the sequence number of the refunded withdrawal.
	Refunds    uint64    `json:"refunds,omitempty"`
	Remittance string    `json:"remittanceId,omitempty"`
	Comment    string    `json:"comment,omitempty"`
	Time       time.Time `json:"time"`
}

func lineOf(l bank.Line) line {
	out := line{
		Sequence: l.Sequence, TransactionID: l.ID, Kind: string(l.Kind), Amount: l.Amount, Refunds: l.Of,
		Remittance: l.Remittance, Comment: l.Comment, Time: l.Time.UTC(),
	}
	if l.Balance >= 0 {
		out.Balance = &l.Balance
	}
	return out
}

// statementPage is a page of a statement.
type statementPage struct {
	AccountNo    string `json:"accountNo"`
	Transactions []line `json:"transactions"`
	// Next is the cursor for the next page. It does not expire.
	Next string `json:"next"`
	More bool   `json:"more"`
	// Source is "view" or "account".
	Source string `json:"source"`
	// Behind is the number of events that are not yet reflected in the page. It is null if the account's position
	// is unknown.
	Behind *uint64 `json:"behind"`
}

func (s *server) statement(ctx context.Context, _ sharding.Router, id string, q paging) (statementPage, error) {
	tenant, no := api.SplitID(id)
	p, err := s.cfg.Bank.Statement(ctx, tenant, no, q.after, q.limit, q.consistent)
	if err != nil {
		return statementPage{}, err
	}

	out := statementPage{AccountNo: no, Transactions: []line{}, More: p.More, Source: "view"}
	for _, l := range p.Lines {
		out.Transactions = append(out.Transactions, lineOf(l))
		q.after = l.Sequence
	}

	out.Next = strconv.FormatUint(q.after, 10)
	if p.Consistent {
		out.Source = "account"
	}
	if p.Sequence > 0 || p.Consistent {
		behind := p.Sequence - min(p.Seen, p.Sequence)
		out.Behind = &behind
	}
	return out, nil
}

var errUnknown = errors.New("unknown")

// paging is the query of a statement.
type paging struct {
	after      uint64
	limit      int
	consistent bool
}

// read rejects unknown parameters, because ignoring a misspelled one would return the wrong page.
func (q *paging) read(_ http.ResponseWriter, r *http.Request) error {
	q.limit = defaultLines
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return badQuery()
	}

	// Sort the names, so that a request with several mistakes always gets the same error.
	names := make([]string, 0, len(query))
	for name := range query {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		values := query[name]
		if len(values) > 1 {
			return unprocessable("field-twice", name, fmt.Sprintf("parameter %.40q is given twice: send it once", name))
		}

		var bad error
		switch value := values[0]; name {
		case "after":
			if value != "" {
				q.after, bad = strconv.ParseUint(value, 10, 64)
			}
		case "limit":
			q.limit, bad = strconv.Atoi(value)
			if bad == nil && (q.limit < 1 || q.limit > maxLines) {
				return unprocessable("limit-out-of-range", name, fmt.Sprintf("parameter limit is %.20s: it must be 1 to %d", value, maxLines))
			}
		case "consistent":
			q.consistent, bad = strconv.ParseBool(value)
		default:
			bad = errUnknown
		}

		if meant := spelling.Suggestion(name, []string{"after", "limit", "consistent"}); meant != "" && errors.Is(bad, errUnknown) {
			return unprocessable("parameter", name, fmt.Sprintf("parameter %.40q is not known here%s", name, meant))
		}
		if bad != nil {
			return unprocessable("parameter", name, fmt.Sprintf("parameter %.40q is not known or has no valid value: use after, the cursor \"next\" of the page before; limit, 1 to %d; consistent, true or false", name, maxLines))
		}
	}
	return nil
}

// onLine is a request for a transaction.
type onLine struct{ tx string }

func (q *onLine) read(_ http.ResponseWriter, r *http.Request) error {
	q.tx = r.PathValue("tx")
	return checkTransaction(q.tx, "")
}

func (s *server) transaction(ctx context.Context, _ sharding.Router, id string, q onLine) (line, error) {
	tenant, no := api.SplitID(id)
	l, err := s.cfg.Bank.Find(ctx, tenant, no, q.tx)
	return lineOf(l), err
}

type commenting struct {
	onLine
	text string
}

func (q *commenting) read(w http.ResponseWriter, r *http.Request) error {
	if err := q.onLine.read(w, r); err != nil {
		return err
	}
	body, err := httpapi.DecodeJSON[struct {
		Comment *string `json:"comment"`
	}](w, r, maxBody)
	if err != nil {
		return err
	}
	if body.Comment == nil {
		return missingFieldError("comment")
	}
	if err := bank.CheckComment(*body.Comment); err != nil {
		return unprocessable("comment-not-valid", "comment", err.Error())
	}
	q.text = *body.Comment
	return nil
}

// commented reports whether the line already had a comment.
type commented bool

func (s *server) putComment(ctx context.Context, _ sharding.Router, id string, q commenting) (commented, error) {
	tenant, no := api.SplitID(id)
	existed, err := s.cfg.Bank.Comment(ctx, tenant, no, q.tx, q.text)
	return commented(existed), err
}

func (s *server) deleteComment(ctx context.Context, r sharding.Router, id string, q onLine) (struct{}, error) {
	_, err := s.putComment(ctx, r, id, commenting{onLine: q})
	return struct{}{}, err
}
