# The lab replaces this file.
{ }
