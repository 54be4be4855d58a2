package awsapi

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/smithy-go/middleware"
)

// slowWriter returns from writing a body only when the answer is there.
type slowWriter struct {
	net.Conn
	answered <-chan struct{}
}

func (c slowWriter) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if p[0] == '{' {
		<-c.answered
	}
	return n, err
}

func TestEarlyResponseKeepsConnection(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, `{"taskArns":["a"]}`)
	}))
	t.Cleanup(server.Close)
	answered := make(chan struct{})
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
		return slowWriter{conn, answered}, err
	}}
	t.Cleanup(transport.CloseIdleConnections)
	cfg, err := Load(t.Context(), "eu-west-1")
	if err != nil {
		t.Fatal(err)
	}

	cfg.BaseEndpoint, cfg.HTTPClient = aws.String(server.URL), &http.Client{Transport: transport}
	cfg.Credentials = credentials.NewStaticCredentialsProvider("a", "b", "")
	// The innermost step: the SDK has the answer, and has closed the request.
	cfg.APIOptions = append(cfg.APIOptions, func(s *middleware.Stack) error {
		return s.Deserialize.Add(middleware.DeserializeMiddlewareFunc("answered", func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
			defer close(answered)
			return next.HandleDeserialize(ctx, in)
		}), middleware.After)
	})
	wrote := make(chan error, 1)
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{WroteRequest: func(i httptrace.WroteRequestInfo) { wrote <- i.Err }})
	if _, err := ecs.NewFromConfig(cfg).ListTasks(ctx, &ecs.ListTasksInput{}); err != nil {
		t.Error(err)
	}
	if err := <-wrote; err != nil {
		t.Errorf("writing the request ended with %v, which closes the connection", err)
	}
}
