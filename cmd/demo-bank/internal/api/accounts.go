package api

import (
	"context"
	"net/http"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/sharding"
)

// answer is the response of the account routes.
type answer struct {
	AccountNo     string `json:"accountNo"`
	Balance       int64  `json:"balance"`
	Sequence      uint64 `json:"sequence"`
	TransactionID string `json:"transactionId,omitempty"`
}

func (s *server) balance(ctx context.Context, _ sharding.Router, id string, _ struct{}) (answer, error) {
	tenant, no := api.SplitID(id)
	now, err := s.cfg.Bank.Balance(ctx, tenant, no)
	return answer{AccountNo: no, Balance: now.Balance, Sequence: now.Sequence}, err
}

// posting is a deposit or a withdrawal.
type posting struct {
	key    string
	Amount *int64 `json:"amount"`
}

func (q *posting) read(w http.ResponseWriter, r *http.Request) error {
	key, err := idempotencyKey(r)
	if err == nil {
		err = decodeValues(w, r, q, value{"amount", &q.Amount})
	}
	q.key = key
	return err
}

type commandFunc func(ctx context.Context, tenant, accountNo, key string, amount int64) (bank.Statement, error)

// command returns the handler for a deposit or a withdrawal.
func command(run commandFunc) api.Func[posting, answer] {
	return func(ctx context.Context, _ sharding.Router, id string, q posting) (answer, error) {
		tenant, no := api.SplitID(id)
		now, err := run(ctx, tenant, no, q.key, *q.Amount)
		return answer{AccountNo: no, Balance: now.Balance, Sequence: now.Sequence, TransactionID: q.key}, err
	}
}

// refunding is a request to refund a withdrawal.
type refunding struct {
	key        string
	Withdrawal *string `json:"withdrawalTransactionId"`
	Amount     *int64  `json:"amount"`
}

func (q *refunding) read(w http.ResponseWriter, r *http.Request) error {
	key, err := idempotencyKey(r)
	if err == nil {
		err = decodeValues(w, r, q, value{withdrawalParameter, &q.Withdrawal}, value{"amount", &q.Amount})
	}
	q.key = key
	return err
}

func (s *server) refund(ctx context.Context, _ sharding.Router, id string, q refunding) (answer, error) {
	tenant, no := api.SplitID(id)
	now, err := s.cfg.Bank.Refund(ctx, tenant, no, q.key, *q.Withdrawal, *q.Amount)
	return answer{AccountNo: no, Balance: now.Balance, Sequence: now.Sequence, TransactionID: q.key}, err
}
