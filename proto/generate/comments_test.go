// The .proto files must have comments because most of their readers are new to the protocol.

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

func TestEveryElementOfTheProtocolIsExplained(t *testing.T) {
	request, err := compile(t.Context(), filepath.Join(root, "proto"))
	require.NoError(t, err)
	files, err := protodesc.NewFiles(&descriptorpb.FileDescriptorSet{File: request.ProtoFile})
	require.NoError(t, err)
	seen := 0
	checkComment := func(d protoreflect.Descriptor) {
		seen++
		location := d.ParentFile().SourceLocations().ByDescriptor(d)
		assert.NotEmpty(t, strings.TrimSpace(location.LeadingComments),
			"%s:%d, %s has no comment above it", d.ParentFile().Path(), location.StartLine+1, d.FullName())
	}
	files.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			checkComment(service)
			for j := range service.Methods().Len() {
				checkComment(service.Methods().Get(j))
			}
		}
		walkEnums(file.Enums(), checkComment)
		walkMessages(file.Messages(), checkComment)
		return true
	})

	// The protocol has at least 900 elements. A lower count means that the walk missed some.
	assert.GreaterOrEqual(t, seen, 900, "there are more, so the walk is broken")
}

// walkEnums visits each enum and its values.
func walkEnums(enums protoreflect.EnumDescriptors, visit func(protoreflect.Descriptor)) {
	for i := range enums.Len() {
		visit(enums.Get(i))
		for j := range enums.Get(i).Values().Len() {
			visit(enums.Get(i).Values().Get(j))
		}
	}
}

// walkMessages visits each message, its fields, and its nested enums and messages.
func walkMessages(messages protoreflect.MessageDescriptors, visit func(protoreflect.Descriptor)) {
	for i := range messages.Len() {
		message := messages.Get(i)
		visit(message)
		for j := range message.Fields().Len() {
			visit(message.Fields().Get(j))
		}
		walkEnums(message.Enums(), visit)
		walkMessages(message.Messages(), visit)
	}
}
