//go:build holdfast_noaws

package open

import "fmt"

func dynamoDBOpener(string) (opener, error) {
	return nil, fmt.Errorf("%w: the program was built with the tag holdfast_noaws, which removes DynamoDB", ErrURL)
}

func isPermanent(error) bool { return false }
