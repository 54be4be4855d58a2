//go:build !pressure

package main

import "github.com/holdfast-go/holdfast"

func press(*holdfast.Node) {}
