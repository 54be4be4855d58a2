// Package imports tests persistence.Import on simulated clusters.
package imports
