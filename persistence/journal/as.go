package journal

// As finds the optional interface T, such as [Bounded], in a store that may be wrapped.
// Like errors.As, it checks store first and then follows the chain of Unwrap methods. It
// returns false if no store in the chain implements T.
func As[T any](store any) (T, bool) {
	for {
		if t, ok := store.(T); ok {
			return t, true
		}
		w, ok := store.(interface{ Unwrap() Journal })
		if !ok {
			var none T
			return none, false
		}
		store = w.Unwrap()
	}
}
