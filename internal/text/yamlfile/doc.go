// Package yamlfile decodes hand-written YAML files into structs with JSON tags.
//
// The type of a field decides how its value is read, so a string field receives "no" or "1.10" as written. Errors
// name the line and the field. Unknown fields and further documents are errors, because ignoring them would hide
// settings that have no effect.
package yamlfile
