package dynamodb

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/internal/archivetest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// keep puts an item of a view into the journal's table.
func keep(t *testing.T, s *Store, pk, id string, number uint64) {
	t.Helper()
	in := &sdk.PutItemInput{TableName: aws.String(s.Table()), Item: attributes{attrPK: str(pk), attrSK: num(number), attrCommand: str(id)}}
	if _, err := s.Client().PutItem(t.Context(), in); err != nil {
		t.Fatal(err)
	}
}

func TestJournalIgnoresViewData(t *testing.T) {
	slowtest.Skip(t)
	model := memory.New()
	archivetest.Fill(t, model, "bank")
	f := newFake()
	f.lag, f.pageItems = true, 50
	s := f.open(t, nil)
	keep(t, s, ViewKey("bank", "a"), "x", 0)
	archivetest.Copies(t, model, s, "bank") // only into a table without streams
	var cursor journal.Cursor
	for more := true; more; {
		page, err := s.ListStreams(t.Context(), cursor, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, st := range page.Streams {
			for n := range uint64(3) {
				keep(t, s, ViewKey(st.Type, st.ID), "open "+st.ID, n)
			}
		}
		cursor, more = page.Next, page.More
	}
	archivetest.Copies(t, s, memory.New(), "bank")
}

func TestListViews(t *testing.T) {
	f := newFake()
	f.pageItems = 2
	s := f.open(t, nil)
	archivetest.Fill(t, s, "bank")
	want := []string{"100%2F/sums", "statements"}
	for _, view := range want {
		keep(t, s, ViewKey(view, "acme/a"), "x", 1)
		keep(t, s, ViewKey(view, ""), "x", 1)
	}
	if got, err := s.ListViews(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

// A view's throttled requests are retried, and failed conditions are returned to it.
func TestViewRequestRetriesAndConditions(t *testing.T) {
	f := newFake()
	s := f.open(t, nil)
	put := &sdk.PutItemInput{
		TableName: aws.String(s.Table()), ConditionExpression: aws.String("attribute_not_exists(pk)"),
		Item: attributes{attrPK: str(ViewKey("bank", "a")), attrSK: num(1)},
	}
	answers := []error{&types.ProvisionedThroughputExceededException{}, &types.ProvisionedThroughputExceededException{}}
	f.on(func(context.Context, string, any) (err error) {
		if len(answers) > 0 {
			err, answers = answers[0], answers[1:]
		}
		return err
	}, nil)
	if _, err := s.Client().PutItem(t.Context(), put); err != nil || s.Throttled() != 2 {
		t.Errorf("got %v after %d refusals, want success after 2", err, s.Throttled())
	}

	_, err := s.Client().PutItem(t.Context(), put)
	if _, ok := errors.AsType[*types.ConditionalCheckFailedException](err); !ok || errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("a condition that does not hold: got %v, want the SDK's error", err)
	}
	answers = []error{&types.ResourceNotFoundException{}}
	if _, err := s.Client().PutItem(t.Context(), put); !errors.Is(err, ErrNoTable) || !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("without a table: got %v, want ErrNoTable", err)
	}
}
