//go:build pressure

package main

import (
	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/call/admission"
)

// press forces the node to suspend and evict its waiting workflows.
func press(n *holdfast.Node) { admission.Of(n).Memory().Force(admission.Evicting) }
