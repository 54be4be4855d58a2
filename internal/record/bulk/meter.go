package bulk

import "context"

type meterKey struct{}

// Metered returns a context in which a store that bills its reads adds their consumed capacity to units. The context must not
// be used for concurrent operations.
func Metered(ctx context.Context, units *float64) context.Context {
	return context.WithValue(ctx, meterKey{}, units)
}

// MeterOf returns the argument of [Metered], or nil.
func MeterOf(ctx context.Context) *float64 {
	units, _ := ctx.Value(meterKey{}).(*float64)
	return units
}
