// Nobody can register a name below .invalid (RFC 2606), so only a replace directive can supply this module.
module redleader.invalid/redleader

go 1.27.0
