// Command image writes a container image as an archive, without a daemon or a registry:
//
//	image -name localhost/highlander:v0.10.0 -arch amd64 -o FILE PROGRAM [DIRECTORY...]
//
// The image has PROGRAM in /usr/bin as its entry point, Mozilla's CA certificates, and the contents
// of each DIRECTORY. The same input gives the same bytes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"runtime"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	flags := flag.NewFlagSet("image", flag.ExitOnError)
	name := flags.String("name", "", "the image's name, as REGISTRY/REPOSITORY:TAG")
	arch := flags.String("arch", runtime.GOARCH, "the architecture of PROGRAM")
	output := flags.String("o", "", "the archive to write")
	_ = flags.Parse(args) // exits on an error
	if *output == "" || flags.NArg() == 0 {
		return errors.New("usage: image -name NAME [-arch ARCH] -o FILE PROGRAM [DIRECTORY...]")
	}

	base, entrypoint, err := baseFiles(flags.Arg(0))
	if err != nil {
		return err
	}
	img := image{name: *name, arch: *arch, entrypoint: entrypoint, layers: []fs.FS{base}}
	for _, dir := range flags.Args()[1:] {
		img.layers = append(img.layers, os.DirFS(dir))
	}

	archive, err := img.archive(context.Background())
	if err != nil {
		return err
	}
	return os.WriteFile(*output, archive, 0o644)
}
