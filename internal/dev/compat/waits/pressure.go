//go:build pressure

package main

import (
	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
)

// press forces the node to suspend and evict its waiting workflows.
func press(n *holdfast.Node) { services.Of(n).Gate.Memory().Force(admission.Evicting) }
