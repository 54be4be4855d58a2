// Package spelling checks user input: names, strings in JSON, and words that resemble a
// known one. All programs use it, so they accept the same input.
package spelling
