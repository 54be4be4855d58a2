package dynamodb

import (
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
)

// On-demand list prices in us-east-1, in dollars per million request units.
const (
	writePrice = 0.625
	readPrice  = 0.125
)

// units counts request units by the rules in "DynamoDB read and write operations" of the Developer Guide.
type units struct{ write, read float64 }

func (u units) dollars() float64 { return (u.write*writePrice + u.read*readPrice) / 1e6 }

func (u units) times(n float64) units { return units{u.write * n, u.read * n} }

func (u units) minus(v units) units { return units{u.write - v.write, u.read - v.read} }

func (u units) String() string { return fmt.Sprintf("%.4g write and %.4g read units", u.write, u.read) }

// billed returns the units since the last call.
func (f *fake) billed() units {
	f.mu.Lock()
	defer f.mu.Unlock()
	u := f.units
	f.units = units{}
	return u
}

// blocks returns the number of started blocks. Even a missing item counts as one.
func blocks(size, block int) float64 { return float64(max(1, (size+block-1)/block)) }

// billRead bills one read of items. Projections and filters do not reduce the price.
func (u *units) billRead(consistent bool, items ...attributes) {
	size := 0
	for _, item := range items {
		size += sizeOf(item)
	}
	if consistent {
		u.read += blocks(size, 4<<10)
	} else {
		u.read += blocks(size, 4<<10) / 2
	}
}

// billWrite bills a write to the table and its indexes. If a condition fails, both items are the stored one.
// A transaction doubles the units for the table, but not for its indexes.
func (u *units) billWrite(before, after attributes, transaction bool) {
	table := blocks(max(sizeOf(before), sizeOf(after)), 1<<10)
	if transaction {
		table *= 2
	}
	u.write += table
	for _, keys := range [][]string{{attrCommand}, {attrPending, attrTime}} {
		old, now := indexKey(before, keys), indexKey(after, keys)
		if old != now && old != "" {
			u.write++
		}
		if old != now && now != "" {
			u.write++
		}
	}
}

// indexKey returns the key of an item in an index, or "" if the index omits the item.
func indexKey(item attributes, names []string) (key string) {
	for _, name := range names {
		if item[name] == nil {
			return ""
		}
		key += text(item[name]) + " "
	}
	return key
}

func sizeOf(item attributes) (size int) {
	for name, v := range item {
		size += len(name) + valueSize(v)
	}
	return size
}

func valueSize(v types.AttributeValue) (size int) {
	switch v := v.(type) {
	case *types.AttributeValueMemberS:
		return len(v.Value)
	case *types.AttributeValueMemberB:
		return len(v.Value)
	case *types.AttributeValueMemberN:
		return (len(strings.Trim(v.Value, "0"))+1)/2 + 1
	case *types.AttributeValueMemberL:
		for _, element := range v.Value {
			size += 1 + valueSize(element)
		}
		return size + 3
	}
	panic(fmt.Sprintf("the fake does not know the size of %T", v))
}
