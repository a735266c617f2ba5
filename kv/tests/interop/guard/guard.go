// Package guard checks that our protocol is a subset of TiKV's and PD's. Every message, field, enum
// value and method in our .proto files must exist in theirs with the same number, name and type,
// and every number we omit must be reserved.
//
//	proto/*.proto  ── protocompile ──▶ descriptors ┐
//	                                               ├─ Compare ──▶ differences, one line each
//	kvproto's Go packages ── registry ─▶ descriptors ┘
//
// Only descriptors are compared; nothing is sent. Our generated Go code isn't linked here, because
// a process can't register two messages with the same name.
package guard

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Compare returns one line for each element of ours that isn't in theirs, in file order. If it
// returns no lines, a program built with theirs can read and write all our messages.
func Compare(ours, theirs protoreflect.FileDescriptor) []string {
	c := &comparison{}
	c.same(ours, "package", ours.Package(), theirs.Package())
	c.same(ours, "syntax", ours.Syntax(), theirs.Syntax())
	c.enums(ours.Enums(), theirs.Enums())
	c.messages(ours.Messages(), theirs.Messages())
	c.services(ours.Services(), theirs.Services())
	return c.differences
}

// comparison collects differences. In its methods, ours is an element from our .proto files, and
// theirs or original is TiKV's counterpart.
type comparison struct {
	differences []string
}

func (c *comparison) report(d protoreflect.Descriptor, format string, args ...any) {
	name := string(d.FullName())
	if file, ok := d.(protoreflect.FileDescriptor); ok {
		name = file.Path()
	}
	c.differences = append(c.differences, name+": "+fmt.Sprintf(format, args...))
}

// same reports a property if it differs.
func (c *comparison) same(d protoreflect.Descriptor, property string, ours, theirs any) {
	if ours != theirs {
		c.report(d, "%s is %v here and %v in the original", property, ours, theirs)
	}
}

func (c *comparison) messages(ours, theirs protoreflect.MessageDescriptors) {
	for i := range ours.Len() {
		message := ours.Get(i)
		original := theirs.ByName(message.Name())
		if original == nil {
			c.report(message, "the original has no such message")
			continue
		}
		c.message(message, original)
	}
}

func (c *comparison) message(ours, theirs protoreflect.MessageDescriptor) {
	// Each of our fields must match the original field with the same number.
	for i := range ours.Fields().Len() {
		field := ours.Fields().Get(i)
		original := theirs.Fields().ByNumber(field.Number())
		if original == nil {
			c.report(field, "the original has no field number %d", field.Number())
			continue
		}
		c.field(field, original)
	}

	// If we omit an original field, its number must be reserved.
	for i := range theirs.Fields().Len() {
		original := theirs.Fields().Get(i)
		number := original.Number()
		if ours.Fields().ByNumber(number) == nil && !ours.ReservedRanges().Has(number) {
			c.report(ours, "number %d is %s in the original, but is neither a field nor reserved here",
				number, original.Name())
		}
	}

	// We may reserve only numbers that the original uses or reserves.
	for i := range ours.ReservedRanges().Len() {
		reserved := ours.ReservedRanges().Get(i) // start (inclusive) and end (exclusive)
		for number := reserved[0]; number < reserved[1]; number++ {
			if theirs.Fields().ByNumber(number) == nil && !theirs.ReservedRanges().Has(number) {
				c.report(ours, "number %d is reserved, but the original doesn't use it", number)
			}
		}
	}

	// Compare the nested types.
	c.enums(ours.Enums(), theirs.Enums())
	c.messages(ours.Messages(), theirs.Messages())
}

func (c *comparison) field(ours, theirs protoreflect.FieldDescriptor) {
	c.same(ours, "name", ours.Name(), theirs.Name())
	c.same(ours, "kind", ours.Kind(), theirs.Kind())
	c.same(ours, "type", typeName(ours), typeName(theirs))
	c.same(ours, "label", ours.Cardinality(), theirs.Cardinality())
	c.same(ours, "map", ours.IsMap(), theirs.IsMap())
	c.same(ours, "packing", ours.IsPacked(), theirs.IsPacked())
	c.same(ours, "oneof", oneofName(ours), oneofName(theirs))
}

// typeName returns the name of a field's message or enum type, or "" for numbers, strings and
// bytes.
func typeName(field protoreflect.FieldDescriptor) protoreflect.FullName {
	switch {
	case field.Message() != nil:
		return field.Message().FullName()
	case field.Enum() != nil:
		return field.Enum().FullName()
	}
	return ""
}

// oneofName returns the name of the oneof that contains a field, or "" if there is none.
func oneofName(field protoreflect.FieldDescriptor) protoreflect.Name {
	if oneof := field.ContainingOneof(); oneof != nil {
		return oneof.Name()
	}
	return ""
}

func (c *comparison) enums(ours, theirs protoreflect.EnumDescriptors) {
	for i := range ours.Len() {
		enum := ours.Get(i)
		original := theirs.ByName(enum.Name())
		if original == nil {
			c.report(enum, "the original has no such enum")
			continue
		}
		c.enum(enum, original)
	}
}

func (c *comparison) enum(ours, theirs protoreflect.EnumDescriptor) {
	for i := range ours.Values().Len() {
		value := ours.Values().Get(i)
		original := theirs.Values().ByNumber(value.Number())
		if original == nil {
			c.report(value, "the original has no value %d", value.Number())
			continue
		}
		c.same(value, "name", value.Name(), original.Name())
	}
	for i := range theirs.Values().Len() {
		original := theirs.Values().Get(i)
		number := original.Number()
		if ours.Values().ByNumber(number) == nil && !ours.ReservedRanges().Has(number) {
			c.report(ours, "number %d is %s in the original, but is neither a value nor reserved here",
				number, original.Name())
		}
	}
}

func (c *comparison) services(ours, theirs protoreflect.ServiceDescriptors) {
	for i := range ours.Len() {
		service := ours.Get(i)
		original := theirs.ByName(service.Name())
		if original == nil {
			c.report(service, "the original has no such service")
			continue
		}
		for j := range service.Methods().Len() {
			c.method(service.Methods().Get(j), original)
		}
	}
}

func (c *comparison) method(ours protoreflect.MethodDescriptor, service protoreflect.ServiceDescriptor) {
	theirs := service.Methods().ByName(ours.Name())
	if theirs == nil {
		c.report(ours, "the original has no such method")
		return
	}
	c.same(ours, "request", ours.Input().FullName(), theirs.Input().FullName())
	c.same(ours, "response", ours.Output().FullName(), theirs.Output().FullName())
	c.same(ours, "request streaming", ours.IsStreamingClient(), theirs.IsStreamingClient())
	c.same(ours, "response streaming", ours.IsStreamingServer(), theirs.IsStreamingServer())
}
