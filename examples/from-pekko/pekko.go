package main

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/fxamacker/cbor/v2"
)

// selectAccounts reads the tables of Pekko Persistence JDBC. If an account's first events have been deleted, it starts with
// the oldest snapshot that the remaining events continue. The schema is explicit because Holdfast also has a table "snapshot".
const selectAccounts = `
WITH start AS (
	SELECT s.persistence_id, min(s.sequence_number) AS seq
	FROM public.snapshot s
	WHERE NOT EXISTS (SELECT 1 FROM public.event_journal WHERE persistence_id = s.persistence_id AND sequence_number = 1 AND NOT deleted)
		AND s.sequence_number >= coalesce(
			(SELECT min(sequence_number) - 1 FROM public.event_journal WHERE persistence_id = s.persistence_id AND NOT deleted),
			(SELECT max(sequence_number) FROM public.snapshot WHERE persistence_id = s.persistence_id))
	GROUP BY s.persistence_id
)
SELECT s.persistence_id, s.sequence_number, s.created, s.snapshot_ser_manifest, s.snapshot_payload, true
FROM public.snapshot s JOIN start ON start.persistence_id = s.persistence_id AND start.seq = s.sequence_number
WHERE s.persistence_id LIKE 'Account|%'
UNION ALL
SELECT e.persistence_id, e.sequence_number, e.write_timestamp, e.event_ser_manifest, e.event_payload, false
FROM public.event_journal e LEFT JOIN start ON start.persistence_id = e.persistence_id
WHERE e.persistence_id LIKE 'Account|%' AND NOT e.deleted AND e.sequence_number > coalesce(start.seq, 0)
ORDER BY 1, 2`

const selectCustomers = `
SELECT persistence_id, revision, state_timestamp, state_serial_manifest, state_payload, false
FROM public.durable_state WHERE persistence_id LIKE 'Customer|%'`

// convertAccount does the work of Jackson, its migration and the event adapter.
func convertAccount(manifest string, payload []byte) (Event, error) {
	switch manifest {
	case "Account$Deposited":
		return decode[Deposited](payload)
	case "Account$Withdrawn#2":
		return decode[Withdrawn](payload)
	case "Account$Withdrawn": // before the Jackson migration
		old, err := decode[withdrawnV1](payload)
		return Withdrawn{old.Cents, old.Purpose}, err
	case "Account$Credited": // the event adapter converted these
		old, err := decode[credited](payload)
		return Deposited{old.Euros * 100, old.Text}, err
	case "Account$State": // a snapshot
		state, err := decode[struct{ Balance, Entries int64 }](payload)
		return CarriedOver{state.Balance}, err
	}
	return nil, fmt.Errorf("unknown manifest %q", manifest)
}

func convertCustomer(manifest string, payload []byte) (Customer, error) {
	if manifest != "Customer$State" {
		return Customer{}, fmt.Errorf("unknown manifest %q", manifest)
	}
	return decode[Customer](payload)
}

// The events of the bank's first release.
type (
	withdrawnV1 struct {
		Cents   int64
		Purpose string
	}
	credited struct {
		Euros int64
		Text  string
	}
)

// strict rejects unknown fields, because their data would be lost.
var strict, _ = cbor.DecOptions{ExtraReturnErrors: cbor.ExtraDecErrorUnknownField}.DecMode()

// decode reads a payload of the serializer jackson-cbor, which can be configured to compress large ones.
func decode[T any](payload []byte) (v T, err error) {
	var r io.Reader = bytes.NewReader(payload)
	if bytes.HasPrefix(payload, []byte("\x1f\x8b")) {
		if r, err = gzip.NewReader(r); err != nil {
			return v, err
		}
	}

	err = strict.NewDecoder(r).Decode(&v)
	return v, err
}
