package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	flags := flag.NewFlagSet("image", flag.ContinueOnError)
	reference := flags.String("name", "", "name of the image, with its tag")
	checking := flags.Bool("check", false, "verify that the registry accepts a push")
	pushing := flags.Bool("push", false, "push the image")
	out := flags.String("out", "", "archive to write")
	program := flags.String("entrypoint", brokerProgram, "file name of the program that the image runs")
	if err := flags.Parse(args); err != nil {
		return err
	}
	// Without a default registry, a name that lacks one is never pushed to Docker Hub by accident.
	tag, err := name.NewTag(*reference, name.WithDefaultRegistry(""))
	switch {
	case err != nil:
		return fmt.Errorf("%q must have the form REGISTRY/NAME:TAG: %w", *reference, err)
	case *out != "" && flags.NArg() == 1:
		return writeArchive(*out, tag, flags.Arg(0), *program)
	case *out != "":
		return fmt.Errorf("an archive contains one platform, but %d were given", flags.NArg())
	case tag.RegistryStr() == "":
		return fmt.Errorf("%q names no registry; use a name such as docker.io/USER/felix:1.0", *reference)
	case *checking:
		return checkPush(tag)
	case *pushing && flags.NArg() > 0:
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		digest, err := push(ctx, tag, flags.Args(), *program)
		if err == nil {
			fmt.Fprintf(stdout, "%s@%s\n", repositoryAsGiven(tag), digest)
		}
		return err
	}
	return errors.New("use -check, -push DIR... or -out FILE DIR")
}

// writeArchive replaces file atomically with an image in the format of `docker save`.
func writeArchive(file string, tag name.Tag, dir, program string) error {
	image, _, err := pack(dir, program)
	if err != nil {
		return err
	}
	if err := tarball.WriteToFile(file+".part", tag, image); err != nil {
		return err
	}
	return os.Rename(file+".part", file)
}
