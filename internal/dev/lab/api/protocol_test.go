package api

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/fxamacker/cbor/v2"
)

// The SDK in go.mod uses JSON, but a program in the lab may be built with a newer one.
func TestDiscoverInstancesWithCBOR(t *testing.T) {
	for _, tt := range []struct {
		service, code     string
		status, instances int
	}{
		{"bank", "", http.StatusOK, 2},
		{"other", "ServiceNotFound", http.StatusBadRequest, 0},
	} {
		body, err := cbor.Marshal(object{"NamespaceName": "bank-cluster.local", "ServiceName": tt.service, "MaxResults": 2})
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/service/Route53AutoNaming_v20170314/operation/DiscoverInstances", bytes.NewReader(body))
		r.Header.Set("Smithy-Protocol", "rpc-v2-cbor")
		w := httptest.NewRecorder()
		New(newPlatform(3)).ServeHTTP(w, r)
		var got struct {
			Code      string `cbor:"__type"`
			Instances []struct{}
		}
		err = cbor.Unmarshal(w.Body.Bytes(), &got)
		if err != nil || w.Code != tt.status || got.Code != tt.code || len(got.Instances) != tt.instances {
			t.Errorf("got status %d with %+v, %v; want %+v", w.Code, got, err, tt)
		}
	}
}
