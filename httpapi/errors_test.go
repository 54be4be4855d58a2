package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestStatusShowsWhetherCallMayHaveRun: 429 and 503 have not, so that any client may send the
// request again.
func TestStatusShowsWhetherCallMayHaveRun(t *testing.T) {
	call := func(code sharding.Code) error {
		return fmt.Errorf("it failed: %w", &sharding.Error{Code: code, Type: "room", ID: "lobby", Err: errors.New("the cause")})
	}
	errTaken := sharding.Reject("seat-taken")
	for _, tt := range []struct {
		err    error
		status int
		want   string
		retry  string
	}{
		{call(sharding.Malformed), 400, `"detail":"the cause","code":"malformed","retryable":false,"mayHaveRun":false`, ""},
		{call(sharding.TooLarge), 413, `"detail":"the cause","code":"too-large","retryable":false,"mayHaveRun":false`, ""},
		{call(sharding.CommandReused), 422, `"code":"command-reused","retryable":false,"mayHaveRun":true`, ""},
		{call(sharding.Overloaded), 429, `"code":"overloaded","retryable":true,"mayHaveRun":false`, "1"},
		{call(sharding.Unavailable), 503, `"code":"unavailable","retryable":true,"mayHaveRun":false`, "1"},
		{call(sharding.Dropped), 503, `"code":"dropped","retryable":true,"mayHaveRun":false`, "1"},
		{call(sharding.Stopped), 503, `"code":"stopped","retryable":true,"mayHaveRun":false`, "1"},
		{call(sharding.UnknownMethod), 503, `"code":"unknown-method","retryable":true,"mayHaveRun":false`, "1"},
		{call(sharding.UnknownType), 503, `"code":"unknown-type","retryable":true,"mayHaveRun":false`, "1"},
		{call(sharding.Lost), 502, `"code":"lost","retryable":false,"mayHaveRun":true`, ""},
		{call(sharding.Timeout), 504, `"code":"timeout","retryable":false,"mayHaveRun":true`, ""},
		{context.DeadlineExceeded, 504, `"code":"timeout","retryable":false,"mayHaveRun":true`, ""},
		{call(sharding.Failed), 500, `"code":"failed","retryable":false,"mayHaveRun":true`, ""},
		{call(sharding.Unreadable), 500, `"code":"unreadable","retryable":false,"mayHaveRun":false`, ""},
		{call(sharding.Cycle), 500, `"code":"cycle","retryable":false,"mayHaveRun":false`, ""},
		{errors.New("the cause"), 500, `"code":"internal","retryable":false,"mayHaveRun":true`, ""},
		{fmt.Errorf("%w: 7", errTaken), 409, `"detail":"7","code":"seat-taken","retryable":false,"mayHaveRun":false`, ""},
		{&sharding.Error{Code: sharding.Rejected, Err: errTaken}, 409, `"detail":"seat-taken","code":"seat-taken","retryable":false,"mayHaveRun":false`, ""},
		{errors.Join(errTaken, call(sharding.Lost)), 409, `"retryable":false,"mayHaveRun":true`, ""},
		{errors.Join(call(sharding.Unavailable), call(sharding.Timeout)), 502, `"code":"lost","retryable":false,"mayHaveRun":true`, ""},
		{fmt.Errorf("no: %w", &httpapi.Problem{Status: 403, Code: "no"}), 403, `"code":"no","retryable":false,"mayHaveRun":false`, ""},
	} {
		w := httptest.NewRecorder()
		httpapi.WriteError(w, tt.err)
		body := w.Body.String()
		if w.Code != tt.status || !strings.Contains(body, tt.want) || w.Header().Get("Retry-After") != tt.retry {
			t.Errorf("%v: got %d %s, Retry-After %q; want %d with %s, %q", tt.err, w.Code, body, w.Header().Get("Retry-After"), tt.status, tt.want, tt.retry)
		}
		if w.Code >= 500 && strings.Contains(body, "the cause") {
			t.Errorf("%v: the client sees the text of an error of the server: %s", tt.err, body)
		}
	}
}
