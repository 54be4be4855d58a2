package dynamodb

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

// requestUnits asks for the consumed capacity if in is a query.
func requestUnits(in any) {
	if q, ok := in.(*sdk.QueryInput); ok {
		q.ReturnConsumedCapacity = types.ReturnConsumedCapacityTotal
	}
}

// consumedUnits returns the capacity in a response to [requestUnits], or 0.
func consumedUnits(out any) float64 {
	if q, ok := out.(*sdk.QueryOutput); ok && q.ConsumedCapacity != nil {
		return aws.ToFloat64(q.ConsumedCapacity.CapacityUnits)
	}
	return 0
}
