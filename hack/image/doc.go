// Command image packs Linux programs into a container image without a container engine. The image is equivalent to the
// Dockerfile's, and the same files always give the same digest.
//
//	image -name REGISTRY/NAME:TAG -check          verify that the image can be pushed
//	image -name REGISTRY/NAME:TAG -push DIR...    push an index with one platform per directory, and print NAME@DIGEST
//	image -name NAME:TAG -out FILE DIR            write an archive for kind, containerd, Docker or Podman
//
// A directory's files are placed in the image's root, and its entry point determines the platform. Credentials come from the
// configuration of Docker or Podman, including credential helpers.
package main
