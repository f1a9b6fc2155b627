"""Certificates, Kerberos, OAuth and SASL logins."""
