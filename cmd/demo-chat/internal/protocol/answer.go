package protocol

import (
	"encoding/json"

	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
)

// WebSocket close codes. Those below 4000 are defined by RFC 6455 and its registry.
const (
	CloseNormal     = 1000
	CloseBinary     = 1003 // a binary message
	CloseUTF8       = 1007 // a message that is not UTF-8
	ClosePolicy     = 1008 // a protocol violation, or too many messages
	CloseTooBig     = 1009 // a message above MaxRequest
	CloseRestart    = 1012 // the node is stopping: reconnect to another node
	CloseTryLater   = 1013 // the node is at capacity: reconnect later
	CloseToken      = 4001 // the token is forged or has expired: join again
	CloseSlow       = 4002 // the client reads too slowly: reconnect and resume
	CloseFlood      = 4003 // far more requests than the rate allows
	CloseIdle       = 4004 // the client has been idle for too long
	CloseOtherProto = 4005 // an unsupported protocol version
)

// Codes of errors that leave the connection open. Package room defines additional ones.
const (
	CodeRate        = "rate-limited"
	CodeBusy        = "busy"
	CodeUnavailable = "unavailable"
	CodeRooms       = "too-many-rooms"
	CodeNotJoined   = "not-joined"
	CodeReused      = "id-reused"
)

// Limits describes the limits that apply to a client.
type Limits struct {
	Text  int `json:"text"`
	Name  int `json:"name"`
	Rooms int `json:"rooms"`
	Page  int `json:"page"`
}

// Member is a person in a room. Devices is 0 if the person has left.
type Member struct {
	Name    string `json:"name"`
	Devices int    `json:"devices"`
}

// Gap is a range of lines that a JoinedAnswer omits. Clients can fetch them with a history request.
type Gap struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
}

// Messages from a node to a client, distinguished by their Type field.
type (
	// WelcomeAnswer is the reply to hello.
	WelcomeAnswer struct {
		Type     string `json:"type"`
		Name     string `json:"name"`
		Node     string `json:"node"`
		Protocol int    `json:"protocol"`
		Expires  int64  `json:"expires"`
		Limits   Limits `json:"limits"`
	}
	// RenewedAnswer is the reply to renew.
	RenewedAnswer struct {
		Type    string `json:"type"`
		Expires int64  `json:"expires"`
	}
	// JoinedAnswer is the reply to join. Lines continues from the client's last line, unless Gap is set.
	JoinedAnswer struct {
		Type    string      `json:"type"`
		Room    string      `json:"room"`
		Last    uint64      `json:"last"`
		Lines   []room.Line `json:"lines"`
		Gap     *Gap        `json:"gap,omitempty"`
		Members []Member    `json:"members"`
	}
	// LeftAnswer is the reply to leave.
	LeftAnswer struct {
		Type string `json:"type"`
		Room string `json:"room"`
	}
	// SaidAnswer is the reply to say. It confirms that the line is stored durably.
	SaidAnswer struct {
		Type string `json:"type"`
		Room string `json:"room"`
		ID   string `json:"id"`
		Line uint64 `json:"line"`
		At   int64  `json:"at"`
	}
	// LinesAnswer delivers new lines of a room.
	LinesAnswer struct {
		Type  string      `json:"type"`
		Room  string      `json:"room"`
		Lines []room.Line `json:"lines"`
	}
	// HistoryAnswer is the reply to history.
	HistoryAnswer struct {
		Type  string      `json:"type"`
		Room  string      `json:"room"`
		Lines []room.Line `json:"lines"`
	}
	// TypingAnswer reports who is typing.
	TypingAnswer struct {
		Type  string   `json:"type"`
		Room  string   `json:"room"`
		Names []string `json:"names"`
	}
	// PresenceAnswer reports that a person has joined or left on any device.
	PresenceAnswer struct {
		Type    string   `json:"type"`
		Room    string   `json:"room"`
		Changes []Member `json:"changes"`
	}
	// ErrorAnswer is the reply to a failed request. Re is the type of that request.
	ErrorAnswer struct {
		Type string `json:"type"`
		Re   string `json:"re"`
		Code string `json:"code"`
		Text string `json:"text"`
		Room string `json:"room,omitempty"`
		ID   string `json:"id,omitempty"`
		// Retry reports whether the same request, with the same ID, may succeed later.
		Retry bool `json:"retry"`
	}
	// ByeAnswer announces that the node is stopping and will close the connection.
	ByeAnswer struct {
		Type   string `json:"type"`
		Reason string `json:"reason"`
		// ReconnectWithin is in milliseconds. The client should reconnect after a random delay up to this value.
		ReconnectWithin int64 `json:"reconnectWithin"`
	}
)

// Encode encodes a message for a client.
func Encode(answer any) []byte {
	b, err := json.Marshal(answer)
	if err != nil {
		return nil // not reached: strings and numbers
	}
	return b
}
