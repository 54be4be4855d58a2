package awsapi

import (
	"context"
	"fmt"
	"io"

	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// PlainBody is an API option for every client of the SDK: the body of its
// requests can be read, but not by io.WriterTo.
//
// The SDK closes the body of a request as soon as the answer begins. When
// net/http looks then whether the body has ended, the SDK's io.WriterTo says
// io.EOF, which is an error there; net/http closes the connection, and what is
// left of the answer is lost with "use of closed network connection"
// (aws/aws-sdk-go-v2#2737). A Read that says io.EOF is none.
func PlainBody(stack *middleware.Stack) error {
	return stack.Build.Add(middleware.BuildMiddlewareFunc("PlainBody", plainBody), middleware.Before)
}

func plainBody(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
	if r, ok := in.Request.(*smithyhttp.Request); ok {
		if body, ok := r.GetStream().(io.ReadSeeker); ok {
			plain, err := r.SetStream(struct{ io.ReadSeeker }{body})
			if err != nil {
				return middleware.BuildOutput{}, middleware.Metadata{}, fmt.Errorf("body of the request: %w", err)
			}
			in.Request = plain
		}
	}
	return next.HandleBuild(ctx, in)
}
