// Package awsapi is what the packages that ask AWS have in common: how a
// client is configured, and what an error of AWS means to an operator.
package awsapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// ErrNoRegion says that no region is configured.
var ErrNoRegion = errors.New("no AWS region: set AWS_REGION")

// Load returns the SDK's default configuration, for region if it is not "".
// Its requests are not repeated: callers ask again by their own rhythm.
func Load(ctx context.Context, region string) (aws.Config, error) {
	options := []func(*config.LoadOptions) error{
		config.WithLogger(logging.Nop{}),
		config.WithRetryer(func() aws.Retryer { return aws.NopRetryer{} }),
		config.WithAPIOptions([]func(*middleware.Stack) error{PlainBody}),
	}
	if region != "" {
		options = append(options, config.WithRegion(region))
	}

	cfg, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return aws.Config{}, fmt.Errorf("configuration of the AWS SDK: %w", err)
	}
	if cfg.Region == "" {
		cfg.Region = TaskRegion(ctx)
	}
	if cfg.Region == "" {
		return aws.Config{}, ErrNoRegion
	}
	return cfg, nil
}

// remedy of an error code, "" when there is none to tell.
func remedy(code string) string {
	switch code {
	case "ExpiredTokenException":
		return "the credentials have expired: if this persists, check the task role"
	case "UnrecognizedClientException":
		return "the credentials are not valid in this region: check the task role and AWS_REGION"
	case "InvalidSignatureException":
		return "the signature was refused: is the clock of this machine right?"
	case "RequestTimeTooSkewed":
		return "the clock of this machine is too far off"
	}
	if isThrottled(code) {
		return "the account asks too often; it is asked again more slowly"
	}
	return ""
}

func isThrottled(code string) bool {
	switch code {
	case "ThrottlingException", "TooManyRequestsException", "RequestLimitExceeded":
		return true
	}
	return false
}

// Explain adds the remedy to an error of AWS. action is the permission that
// the request needs, such as "ecs:ListTasks".
func Explain(err error, action string) error {
	if err == nil {
		return nil
	}
	wrap := func(hint string) error { return fmt.Errorf("%s: %w (%s)", action, err, hint) }
	api, ok := errors.AsType[smithy.APIError](err)
	switch {
	case ok && isDenied(api.ErrorCode()):
		return wrap("add " + action + " to the policy of the task role")
	case ok && remedy(api.ErrorCode()) != "":
		return wrap(remedy(api.ErrorCode()))
	case ok:
		return fmt.Errorf("%s: %w", action, err)
	case strings.Contains(err.Error(), "failed to refresh cached credentials"), strings.Contains(err.Error(), "get credentials"):
		return wrap("there are no credentials: give the task a role, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case errors.Is(err, context.DeadlineExceeded):
		return wrap("no answer: is there a route to the AWS endpoint, by NAT or VPC endpoint?")
	}

	if r, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && r.HTTPStatusCode() == http.StatusForbidden {
		return wrap("add " + action + " to the policy of the task role")
	}
	return fmt.Errorf("%s: %w", action, err)
}

func isDenied(code string) bool {
	return code == "AccessDeniedException" || code == "AccessDenied" || code == "UnauthorizedOperation"
}
