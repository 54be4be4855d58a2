// Package features measures how the cost of each feature grows with its input. It uses each feature through its user's
// interface, at a usual size and at ten times that size, and fails if the processor time or the allocated memory grows more
// than 15 times:
//
//	go test -v -timeout 30m ./bench/features -measure
//	go test -v -timeout 30m ./bench/features -measure -nodes 3 -percent 70
//
// Select features with a pattern such as -run Growth/workflow. The benchmark is written as a test, because holdfasttest needs
// a *testing.T. It starts its own PostgreSQL server. DynamoDB is included if HOLDFAST_DYNAMODB_ENDPOINT is the URL of an emulator.
//
// The costs include the nodes, their clients and the commands, but not the database.
package features
