// Command sessionplugin replaces AWS's Session Manager plugin in the lab. Install it as session-manager-plugin, and the
// unmodified aws command calls it for ECS Exec.
//
// Like the original, it exits with 0 regardless of the remote command's result, and closes the session at the end of
// its input. A job without a terminal usually has empty input, and therefore loses its session immediately.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
)

func main() {
	if len(os.Args) < 2 { // the aws command checks that the plugin is installed
		return
	}

	done := make(chan error, 2)
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // an error also closes the session
		done <- io.EOF
	}()
	go func() { done <- printSession(context.Background(), os.Args[1]) }()

	if err := <-done; err != nil {
		fmt.Println("Cannot perform start session:", err)
	}
}

func printSession(ctx context.Context, description string) error {
	var session struct{ SessionID, StreamURL string }
	if err := json.Unmarshal([]byte(description), &session); err != nil {
		return err
	}
	fmt.Println("\nStarting session with SessionId:", session.SessionID)

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, session.StreamURL, nil)
	if err != nil {
		return err
	}
	resp, err := new(http.Transport).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	_, err = io.Copy(os.Stdout, resp.Body)
	return err
}
