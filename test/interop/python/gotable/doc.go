// Command gotable prints the Go client's table of a stream as a JSON object, for comparison with the Python client's.
// It takes the stream's name, and reads its connection settings from the environment.
package main
