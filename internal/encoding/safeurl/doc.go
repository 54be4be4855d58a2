// Package safeurl removes credentials from the URLs that errors quote, so that the errors can be logged. The URLs of
// many services have a token in their path or query, so only the scheme and the host are kept.
//
// [Logger] protects a whole log. Text that is stored or sent elsewhere must pass through [Text], before it is truncated.
//
// The package works on text, because programs wrap errors with %v, and workflows store them as text.
package safeurl
