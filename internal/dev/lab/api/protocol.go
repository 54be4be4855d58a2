package api

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/fxamacker/cbor/v2"
)

// protocolHeader has the value rpcV2CBOR in the requests and responses of the Smithy RPC v2 CBOR protocol, which the
// Cloud Map client uses from version 1.50.
const protocolHeader, rpcV2CBOR = "Smithy-Protocol", "rpc-v2-cbor"

func usesCBOR(r *http.Request) bool { return r.Header.Get(protocolHeader) == rpcV2CBOR }

// targetOf returns the service and the operation of a request, separated by a dot.
func targetOf(r *http.Request) string {
	if usesCBOR(r) {
		return strings.Replace(strings.TrimPrefix(r.URL.Path, "/service/"), "/operation/", ".", 1)
	}
	return r.Header.Get("X-Amz-Target")
}

// unmarshalerOf returns the function that decodes the body of a request.
func unmarshalerOf(r *http.Request) func([]byte, any) error {
	if usesCBOR(r) {
		return cbor.Unmarshal
	}
	return json.Unmarshal
}

// respond writes a response in the protocol of the request.
func respond(w http.ResponseWriter, r *http.Request, status int, body any) error {
	if usesCBOR(r) {
		w.Header().Set(protocolHeader, rpcV2CBOR)
		w.Header().Set("Content-Type", "application/cbor")
		w.WriteHeader(status)
		return cbor.NewEncoder(w).Encode(body)
	}
	w.Header().Set("Content-Type", "application/x-amz-json-1.1")
	w.WriteHeader(status)
	return json.NewEncoder(w).Encode(body)
}
