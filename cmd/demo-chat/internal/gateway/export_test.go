package gateway

import "github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"

// Quiet stops a node's rooms from publishing, as if pubsub lost every message.
func Quiet(g *Gateway) { g.rooms = room.NewRooms(nil) }
