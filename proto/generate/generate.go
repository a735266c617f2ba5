// How .proto files become Go code. This file parses them into descriptors and then runs the plugins
// as protoc would. A plugin reads a CodeGeneratorRequest from standard input and writes a
// CodeGeneratorResponse to standard output.

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"golang.org/x/mod/modfile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/pluginpb"
)

// plugins lists the tools in go.mod that generate code, in the order they run.
var plugins = []string{"protoc-gen-go", "protoc-gen-go-grpc"}

// A generatedFile is a file as it should appear on disk; its path is slash-separated and relative
// to the module root.
type generatedFile struct {
	path    string
	content string
}

// generate compiles proto/*.proto under root and returns the files the plugins generate, sorted by
// path.
func generate(ctx context.Context, root string) ([]generatedFile, error) {
	request, err := compile(ctx, filepath.Join(root, "proto"))
	if err != nil {
		return nil, err
	}
	goMod, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		return nil, fmt.Errorf("read the module path: %w", err)
	}
	// Every go_package option begins with the module path. The plugins strip it, so file names are
	// relative to the module root.
	module := modfile.ModulePath(goMod)
	request.Parameter = proto.String("module=" + module)
	files, err := packagePages(request, module)
	if err != nil {
		return nil, err
	}
	for _, plugin := range plugins {
		made, err := runPlugin(ctx, root, plugin, request)
		if err != nil {
			return nil, err
		}
		files = append(files, made...)
	}
	slices.SortFunc(files, func(a, b generatedFile) int { return strings.Compare(a.path, b.path) })
	return files, nil
}

// compile parses and links every .proto file in dir. Comments are preserved and become doc comments
// in the Go code.
func compile(ctx context.Context, dir string) (*pluginpb.CodeGeneratorRequest, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.proto"))
	if err != nil {
		return nil, fmt.Errorf("list the sources: %w", err)
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("no .proto files in %s; run this from the module root or pass -root", dir)
	}
	var names []string
	for _, path := range paths {
		names = append(names, filepath.Base(path))
	}
	slices.Sort(names)

	compiler := protocompile.Compiler{
		Resolver:       &protocompile.SourceResolver{ImportPaths: []string{dir}},
		SourceInfoMode: protocompile.SourceInfoStandard,
	}
	linked, err := compiler.Compile(ctx, names...)
	if err != nil {
		return nil, fmt.Errorf("compile the sources: %w", err)
	}
	request := &pluginpb.CodeGeneratorRequest{FileToGenerate: names}
	seen := map[string]bool{}
	for _, file := range linked {
		request.ProtoFile = appendWithImports(request.ProtoFile, file, seen)
	}
	return request, nil
}

// appendWithImports appends a file after all of its imports, because plugins rely on that order.
func appendWithImports(
	files []*descriptorpb.FileDescriptorProto, file protoreflect.FileDescriptor, seen map[string]bool,
) []*descriptorpb.FileDescriptorProto {
	if seen[file.Path()] {
		return files
	}
	seen[file.Path()] = true
	imports := file.Imports()
	for i := range imports.Len() {
		files = appendWithImports(files, imports.Get(i).FileDescriptor, seen)
	}
	return append(files, protodesc.ToFileDescriptorProto(file))
}

// runPlugin sends the request to one plugin and returns the files in its response.
func runPlugin(
	ctx context.Context, root, plugin string, request *pluginpb.CodeGeneratorRequest,
) ([]generatedFile, error) {
	input, err := proto.Marshal(request)
	if err != nil {
		return nil, fmt.Errorf("encode the request for %s: %w", plugin, err)
	}
	command := exec.CommandContext(ctx, "go", "tool", plugin)
	command.Dir = root
	command.Stdin = bytes.NewReader(input)
	var stderr bytes.Buffer
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("run go tool %s: %w: %s", plugin, err, strings.TrimSpace(stderr.String()))
	}
	response := &pluginpb.CodeGeneratorResponse{}
	if err := proto.Unmarshal(output, response); err != nil {
		return nil, fmt.Errorf("decode the response from %s: %w", plugin, err)
	}
	if response.Error != nil {
		return nil, fmt.Errorf("%s: %s", plugin, response.GetError())
	}
	var files []generatedFile
	for _, file := range response.File {
		files = append(files, generatedFile{path: file.GetName(), content: file.GetContent()})
	}
	return files, nil
}
