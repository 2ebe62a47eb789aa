module example

go 1.27.0

require redleader.invalid/redleader v0.0.0

replace redleader.invalid/redleader => ../../clients/go
