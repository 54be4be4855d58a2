package dynamoview

var RecordKey = recordKey
