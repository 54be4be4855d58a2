package onecs

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// EC2 sets security groups through EC2's query API. It sends the request itself, to avoid depending on
// the large EC2 client.
//
// Deprecated: AWS does not allow changing a task's security groups. Use [Target.Cut].
type EC2 struct {
	Config aws.Config
	// Endpoint is the API's URL. Defaults to the region's endpoint.
	Endpoint string
	// Client defaults to a client with a timeout of 10 s.
	Client *http.Client
}

// SetGroups implements Interfaces.
func (e *EC2) SetGroups(ctx context.Context, networkInterface string, groups []string) error {
	form := url.Values{"Action": {"ModifyNetworkInterfaceAttribute"}, "Version": {"2016-11-15"}, "NetworkInterfaceId": {networkInterface}}
	for i, g := range groups {
		form.Set(fmt.Sprintf("SecurityGroupId.%d", i+1), g)
	}
	body := form.Encode()
	endpoint := e.Endpoint
	if endpoint == "" {
		endpoint = "https://ec2." + e.Config.Region + ".amazonaws.com"
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(endpoint, "/")+"/", strings.NewReader(body))
	if err != nil {
		return fmt.Errorf("onecs: %w", err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	credentials, err := e.Config.Credentials.Retrieve(ctx)
	if err != nil {
		return fmt.Errorf("onecs: credentials: %w", err)
	}

	sum := sha256.Sum256([]byte(body))
	if err := v4.NewSigner().SignHTTP(ctx, credentials, req, hex.EncodeToString(sum[:]), "ec2", e.Config.Region, time.Now()); err != nil {
		return fmt.Errorf("onecs: signing: %w", err)
	}
	client := e.Client
	if client == nil {
		client = &http.Client{Timeout: 10 * time.Second}
	}

	resp, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("onecs: security groups of %s: %w", networkInterface, err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10)) // what there is of it
		return fmt.Errorf("onecs: security groups of %s: %s: %s", networkInterface, resp.Status, text)
	}
	return nil
}
