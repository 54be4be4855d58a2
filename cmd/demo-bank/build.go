package main

import "runtime/debug"

// commitHash returns the Git commit that the program was built from, or "unknown".
func commitHash() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value
			}
		}
	}
	return "unknown"
}
