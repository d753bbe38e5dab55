// Package goldenfile compares stored formats with the golden files in a package's testdata directory.
package goldenfile
