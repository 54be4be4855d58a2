// Package spelling judges what people type: names, texts in JSON, and words that are nearly
// a known one. All programs judge alike, because they do it here.
package spelling
