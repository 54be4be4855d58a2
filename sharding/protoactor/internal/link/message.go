package link

import (
	"fmt"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/holdfast-go/holdfast/proto/protoactor/v1"
)

// Encode is like Pack, but follows the rules of Proto.Actor's own transport: it applies ToWire, and replaces a nil
// pointer with an empty message.
func (l *Link) Encode(message any) (*pb.Envelope, error) {
	message, err := l.ToWire(message)
	if err != nil {
		return nil, err
	}
	if m, ok := message.(proto.Message); ok && !m.ProtoReflect().IsValid() {
		message = m.ProtoReflect().New().Interface()
	}
	return Pack(message)
}

// Decode reverses Encode.
func (l *Link) Decode(envelope *pb.Envelope) (any, error) {
	message, err := Unpack(envelope)
	if err != nil {
		return nil, err
	}
	return l.FromWire(message)
}

func passThrough(message any) (any, error) { return message, nil }

// EncodePID converts a PID, which may be nil.
func EncodePID(pid *actor.PID) *pb.PID {
	if pid == nil {
		return nil
	}
	return &pb.PID{Address: pid.GetAddress(), Id: pid.GetId(), RequestId: pid.GetRequestId()}
}

// DecodePID reverses EncodePID.
func DecodePID(pid *pb.PID) *actor.PID {
	if pid == nil {
		return nil
	}
	return &actor.PID{Address: pid.GetAddress(), Id: pid.GetId(), RequestId: pid.GetRequestId()}
}

// Pack encodes a protobuf message.
func Pack(value any) (*pb.Envelope, error) {
	message, ok := value.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("the message must be a protobuf message; got %T", value)
	}
	if !message.ProtoReflect().IsValid() {
		return nil, fmt.Errorf("the message must not be a nil %T", value)
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(message) // repeated commands are compared
	if err != nil {
		return nil, fmt.Errorf("encoding %T: %w", value, err)
	}
	return &pb.Envelope{Type: string(proto.MessageName(message)), Data: data}, nil
}

// Unpack reverses Pack.
func Unpack(envelope *pb.Envelope) (proto.Message, error) {
	typ, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(envelope.GetType()))
	if err != nil {
		return nil, fmt.Errorf("message type %q: %w", envelope.GetType(), err)
	}
	message := typ.New().Interface()
	if err := proto.Unmarshal(envelope.GetData(), message); err != nil {
		return nil, fmt.Errorf("message of type %q: %w", envelope.GetType(), err)
	}
	return message, nil
}
