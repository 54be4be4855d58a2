package awsapi

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
)

// Limits of the request for a task's metadata.
const (
	metadataTimeout = 5 * time.Second
	maxMetadata     = 1 << 20
)

// TaskRegion returns the region in the ARN of the ECS task that the program runs in, or "" if it cannot read one. On EC2
// instances, older agents do not set AWS_REGION.
func TaskRegion(ctx context.Context) string {
	base := os.Getenv("ECS_CONTAINER_METADATA_URI_V4")
	if base == "" {
		return ""
	}

	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/task", nil)
	if err != nil {
		return ""
	}
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(req) // without a proxy
	if err != nil {
		return ""
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	var task struct{ TaskARN string }
	if json.NewDecoder(io.LimitReader(resp.Body, maxMetadata)).Decode(&task) != nil {
		return ""
	}
	parsed, _ := arn.Parse(task.TaskARN) // an invalid ARN has no region
	return parsed.Region
}
